import type { CertificatePair, CertificateSource } from '../../../net/tls/server-tls.ts'
import { recordHandler } from '../../records/record-kind.ts'
import type { RecordStore } from '../../records/record-store.ts'
import type { FeatureParts } from '../feature.ts'
import { alpnCertificate, selfSigned } from './protocol/x509.ts'
import { CERTIFICATE, CHALLENGE, challengeKey } from './records.ts'

const ALPN_PREFIX = challengeKey('tls-alpn-01', '')
const HTTP_PREFIX = challengeKey('http-01', '')

/**
 * Supplies a process's ports with certificates and challenge responses from the records. It is
 * read-only, so the SNI in a ClientHello can never trigger an order.
 *
 * The certificate/key pair for a record is built on its first handshake and cached in a WeakMap
 * keyed by the record's value. Entries are freed with their records, so the record limits also
 * bound the cache.
 */
export function serving(records: Pick<RecordStore, 'get'>) {
  const pendingAlpn = new Set<string>()
  const pendingHttp = new Map<string, { readonly name: string }>()
  const pairs = new WeakMap<object, CertificatePair>()

  const pairOf = (value: object, make: () => CertificatePair): CertificatePair => {
    const pair = pairs.get(value) ?? make()
    pairs.set(value, pair)
    return pair
  }
  const validFor = (name: string) => {
    const value = records.get(CERTIFICATE, name)?.value
    return value !== undefined && value.notAfterMs > Date.now() ? value : undefined
  }
  // A CA that follows an http-01 redirect to HTTPS needs the TLS handshake to succeed, but does not
  // verify the certificate.
  const standInFor = (name: string) => {
    const value = [...pendingHttp.values()].find((challenge) => challenge.name === name)
    return value && pairOf(value, () => selfSigned(name))
  }

  const parts: Pick<FeatureParts, 'challenges'> & { certificateFor: CertificateSource } = {
    certificateFor: (name) => {
      const value = validFor(name) ?? validFor(name.replace(/^[^.]+/, '*'))
      if (value === undefined) return standInFor(name)
      return pairOf(value, () => ({ cert: value.chain, key: value.key }))
    },
    challenges: {
      isPending: () => pendingAlpn.size > 0,
      certificateOf: (name) => {
        const value = records.get(CHALLENGE, challengeKey('tls-alpn-01', name))?.value
        return value && pairOf(value, () => alpnCertificate(name, value.keyAuthorization))
      },
      keyAuthorizationOf: (name, token) => {
        const value = records.get(CHALLENGE, challengeKey('http-01', token))?.value
        return value?.name === name ? value.keyAuthorization : undefined
      },
    },
  }
  const challengeHandler = recordHandler(CHALLENGE, (key, record) => {
    if (record === undefined) pendingAlpn.delete(key)
    else if (key.startsWith(ALPN_PREFIX)) pendingAlpn.add(key)
    if (record === undefined) pendingHttp.delete(key)
    else if (key.startsWith(HTTP_PREFIX)) pendingHttp.set(key, record.value)
  })
  return { parts, challengeHandler }
}
