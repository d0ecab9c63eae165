import { shaped } from '../../../std/shape.ts'
import { defineRecordKind, type RecordKind } from '../../records/record-kind.ts'

/** How many names a cluster may have certificates for. */
export const NAMES_MAX = 10_000

/**
 * A certificate under its one name in lower case: `shop.example.com` or `*.example.com`. `chain`
 * and `key` are PEM. The record ends with the certificate.
 */
export const CERTIFICATE = defineRecordKind({
  name: 'acme-certificate',
  parse: shaped({
    chain: 'text',
    key: 'text',
    directory: 'text',
    notBeforeMs: 'integer',
    notAfterMs: 'integer',
    /** Authorities set `notBefore` back, so it does not tell the age. */
    receivedMs: 'integer?',
  }),
  budget: NAMES_MAX,
  hasPrivateKeys: true,
})

/** The response to a challenge that the authority is about to check, under `challengeKey`. */
export const CHALLENGE = defineRecordKind({
  name: 'acme-challenge',
  parse: shaped({ name: 'text', keyAuthorization: 'text' }),
  budget: 1_000,
})

/** `subject` is what the authority sends: the token of http-01, the host name of tls-alpn-01. */
export function challengeKey(type: 'http-01' | 'tls-alpn-01', subject: string): string {
  return `${type} ${subject}`
}

/** The key of the account, under the hash of its directory's URL. */
export const ACCOUNT = defineRecordKind({
  name: 'acme-account',
  parse: shaped({ key: 'text' }),
  budget: 100,
  hasPrivateKeys: true,
})

/** All that the next node needs to go on with the orders of a name, under that name. */
export const PROGRESS = defineRecordKind({
  name: 'acme-progress',
  parse: shaped({
    directory: 'text',
    /** `notAfterMs` of the certificate that is to be replaced; 0 for none. */
    replacesMs: 'integer',
    /** When the name took its place in the weekly budget, and for which tenant. */
    admittedMs: 'integer',
    tenantId: 'text',
    /** The type of challenge that the next order uses. */
    challenge: 'text?',
    /** The order that has begun, and the key of its certificate. */
    orderUrl: 'text?',
    orderKey: 'text?',
    failures: 'integer',
    error: 'text?',
    retryMs: 'integer?',
    /** When to renew by the authority's advice (RFC 9773), and when to ask it again. */
    renewMs: 'integer?',
    askMs: 'integer?',
  }),
  budget: NAMES_MAX,
  hasPrivateKeys: true,
})

type ValueOf<Kind> = Kind extends RecordKind<infer Value> ? Value : never

export type StoredCertificate = ValueOf<typeof CERTIFICATE>
export type StoredChallenge = ValueOf<typeof CHALLENGE>
export type Progress = ValueOf<typeof PROGRESS>
