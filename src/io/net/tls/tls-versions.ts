/** The minimum TLS version. Older versions are insecure (RFC 8996). */
export const MIN_TLS_VERSION = 'TLSv1.2'

/**
 * Cipher suites with authenticated encryption and forward secrecy: those of TLS 1.3, and those of
 * TLS 1.2 that HTTP/2 allows (RFC 9113, Appendix A). Every client of the last decade supports one.
 */
export const TLS_CIPHERS = [
  'TLS_AES_128_GCM_SHA256',
  'TLS_AES_256_GCM_SHA384',
  'TLS_CHACHA20_POLY1305_SHA256',
  'ECDHE-ECDSA-AES128-GCM-SHA256',
  'ECDHE-RSA-AES128-GCM-SHA256',
  'ECDHE-ECDSA-AES256-GCM-SHA384',
  'ECDHE-RSA-AES256-GCM-SHA384',
  'ECDHE-ECDSA-CHACHA20-POLY1305',
  'ECDHE-RSA-CHACHA20-POLY1305',
].join(':')
