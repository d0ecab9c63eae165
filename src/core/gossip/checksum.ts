/**
 * Computes the 32-bit FNV-1a hash of `bytes` from offset `start`. It detects corrupt or truncated
 * messages, which matters because the UDP checksum is optional over IPv4 (RFC 768). It does not
 * protect against forgery: for that, the caller encrypts and authenticates packets.
 */
export function checksum(bytes: Uint8Array, start: number): number {
  let hash = 0x811c9dc5
  for (let i = start; i < bytes.length; i++) {
    hash = Math.imul(hash ^ (bytes[i] as number), 0x01000193)
  }
  return hash >>> 0
}
