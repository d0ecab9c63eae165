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
  }),
  budget: NAMES_MAX,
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

type ValueOf<Kind> = Kind extends RecordKind<infer Value> ? Value : never

export type StoredCertificate = ValueOf<typeof CERTIFICATE>
export type StoredChallenge = ValueOf<typeof CHALLENGE>
