import type { CertificatePair } from '../../../net/tls/server-tls.ts'
import { recordHandler } from '../../records/record-kind.ts'
import type { RecordStore } from '../../records/record-store.ts'
import type { FeatureParts } from '../feature.ts'
import { alpnCertificate } from './protocol/x509.ts'
import { CERTIFICATE, CHALLENGE, challengeKey } from './records.ts'

const ALPN_PREFIX = challengeKey('tls-alpn-01', '')

/**
 * Gives the ports of a process the certificates and the responses to challenges from the records.
 * It only reads, so no name in a ClientHello can cause an order.
 *
 * The pair for a record is made at its first handshake, and cached by the record's value in a
 * WeakMap. It is freed with the record, so the budgets of the record kinds also bound the cache.
 */
export function serving(records: Pick<RecordStore, 'get'>) {
  const pendingAlpn = new Set<string>()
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

  const parts: Pick<FeatureParts, 'certificateFor' | 'challenges'> = {
    certificateFor: (name) => {
      const value = validFor(name) ?? validFor(name.replace(/^[^.]+/, '*'))
      return value && pairOf(value, () => ({ cert: value.chain, key: value.key }))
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
  })
  return { parts, challengeHandler }
}
