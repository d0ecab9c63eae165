import type { CertificatePair, CertificateSource } from '#io/net/tls/server-tls.ts'
import { recordHandler } from '../../state/records/record-kind.ts'
import type { RecordStore } from '../../state/records/record-store.ts'
import type { FeatureComponents } from '../feature.ts'
import { createAlpnCertificate, createSelfSigned } from './protocol/x509.ts'
import { CERTIFICATE_RECORD, CHALLENGE_RECORD, getChallengeRecordKey } from './records.ts'

const ALPN_PREFIX = getChallengeRecordKey('tls-alpn-01', '')
const HTTP_PREFIX = getChallengeRecordKey('http-01', '')

/**
 * Supplies a process's ports with certificates and challenge responses from the records. It is
 * read-only, so the SNI in a ClientHello can never trigger an order.
 *
 * The certificate/key pair for a record is built on its first handshake and cached in a WeakMap
 * keyed by the record's value. Entries are freed with their records, so the record limits also
 * bound the cache.
 */
export function createCertificateServing(records: Pick<RecordStore, 'get'>) {
  const pendingAlpnChallenges = new Set<string>()
  const pendingHttpChallenges = new Map<string, { readonly name: string }>()
  const pairCache = new WeakMap<object, CertificatePair>()

  const getCachedPair = (value: object, create: () => CertificatePair): CertificatePair => {
    const certificatePair = pairCache.get(value) ?? create()
    pairCache.set(value, certificatePair)
    return certificatePair
  }
  const findValidCertificate = (name: string) => {
    const value = records.get(CERTIFICATE_RECORD, name)?.value
    return value !== undefined && value.notAfterMs > Date.now() ? value : undefined
  }
  // A placeholder certificate is enough during validation. A CA that follows an http-01 redirect to
  // HTTPS needs the TLS handshake to succeed, but does not verify the certificate.
  const getPlaceholderCertificate = (name: string) => {
    const value = [...pendingHttpChallenges.values()].find((challenge) => challenge.name === name)
    return value && getCachedPair(value, () => createSelfSigned(name))
  }

  const featureComponents: Pick<FeatureComponents, 'challenges'> & {
    certificateFor: CertificateSource
  } = {
    certificateFor: (name) => {
      const value = findValidCertificate(name) ?? findValidCertificate(name.replace(/^[^.]+/, '*'))
      if (value === undefined) return getPlaceholderCertificate(name)
      return getCachedPair(value, () => ({ cert: value.chain, key: value.key }))
    },
    challenges: {
      isPending: () => pendingAlpnChallenges.size > 0,
      getCertificate: (name) => {
        const value = records.get(
          CHALLENGE_RECORD,
          getChallengeRecordKey('tls-alpn-01', name),
        )?.value
        return (
          value && getCachedPair(value, () => createAlpnCertificate(name, value.keyAuthorization))
        )
      },
      getKeyAuthorization: (name, token) => {
        const value = records.get(CHALLENGE_RECORD, getChallengeRecordKey('http-01', token))?.value
        return value?.name === name ? value.keyAuthorization : undefined
      },
    },
  }
  const challengeHandler = recordHandler(CHALLENGE_RECORD, (key, record) => {
    if (record === undefined) pendingAlpnChallenges.delete(key)
    else if (key.startsWith(ALPN_PREFIX)) pendingAlpnChallenges.add(key)
    if (record === undefined) pendingHttpChallenges.delete(key)
    else if (key.startsWith(HTTP_PREFIX)) pendingHttpChallenges.set(key, record.value)
  })
  return { parts: featureComponents, challengeHandler }
}
