import { shaped } from '../../../std/shape.ts'
import { hashOf } from '../../records/record.ts'
import { defineRecordKind, type RecordKind } from '../../records/record-kind.ts'
import type { ChallengeType } from './settings.ts'

/** How many names a cluster may have certificates for. */
export const NAMES_MAX = 10_000

/**
 * A certificate, by the one name that it is for, in lower case: `shop.example.com` or
 * `*.example.com`. `chain` and `key` are PEM. The record expires with the certificate.
 */
export const CERTIFICATE = defineRecordKind({
  name: 'acme-certificate',
  parse: shaped({
    chain: 'text',
    key: 'text',
    directory: 'text',
    notBeforeMs: 'integer',
    notAfterMs: 'integer',
    /** When Piko got it. Authorities backdate `notBefore`, so that does not tell the age. */
    receivedMs: 'integer?',
    /** When it got the name's earlier certificates of that week. Authorities limit their number. */
    earlierMs: 'list?',
  }),
  budget: NAMES_MAX,
  hasPrivateKeys: true,
})

/**
 * An operator's request for a new order, by the name. It holds until an order begins for it, or the
 * name has another certificate. No job writes it, so a job that is running cannot undo it.
 */
export const REQUEST = defineRecordKind({
  name: 'acme-request',
  parse: shaped({ id: 'text', certificate: 'text' }),
  budget: NAMES_MAX,
})

/**
 * A certificate that an operator has revoked, by `certificateKey`, until it expires. It is a record
 * of its own, so that it still holds when a backup brings the certificate back.
 */
export const REVOCATION = defineRecordKind({
  name: 'acme-revocation',
  parse: shaped({ revokedMs: 'integer' }),
  budget: NAMES_MAX,
})

/** Tells the certificates of a name apart. */
export function certificateKey(name: string, certificate: StoredCertificate | undefined): string {
  return `${name} ${certificate?.receivedMs ?? certificate?.notAfterMs ?? 0}`
}

/** The response to a challenge that the authority is about to validate, by `challengeKey`. */
export const CHALLENGE = defineRecordKind({
  name: 'acme-challenge',
  parse: shaped({ name: 'text', keyAuthorization: 'text' }),
  budget: 1_000,
})

/** `subject` is the host name for tls-alpn-01, and else the token. */
export function challengeKey(type: ChallengeType, subject: string): string {
  return `${type} ${subject}`
}

/** The private key of the cluster's account at an authority, by the hash of the directory's URL. */
export const ACCOUNT = defineRecordKind({
  name: 'acme-account',
  parse: shaped({
    key: 'text',
    /** The authority's URL for the account. 0.3.0 stored keys without it. */
    url: 'text?',
    /** When it took the place of a dead account, if no operator asked for that. */
    replacedMs: 'integer?',
  }),
  budget: 100,
  hasPrivateKeys: true,
})

/** The key of the ACCOUNT record for a directory. */
export function accountIdOf(directory: string): string {
  return hashOf(directory).toString('hex')
}

/** The state of the orders for one name, by that name. With it, any node can continue them. */
export const PROGRESS = defineRecordKind({
  name: 'acme-progress',
  parse: shaped({
    directory: 'text',
    /** `notAfterMs` of the certificate that the next order replaces; 0 if there is none. */
    replacesMs: 'integer',
    /** From when the name counts in the weekly budget, and for which tenant; 0 if it does not. */
    admittedMs: 'integer',
    tenantId: 'text',
    /** The type of challenge that the next order uses. */
    challenge: 'text?',
    /** The order in progress, and the private key for its certificate. */
    orderUrl: 'text?',
    orderKey: 'text?',
    /** The id of the account that placed it, when it did, and how often the order has failed. */
    orderAccount: 'text?',
    orderedMs: 'integer?',
    orderFailures: 'integer?',
    /** The failed attempts in a row, the last error, and when to try again. */
    failures: 'integer',
    error: 'text?',
    retryMs: 'integer?',
    /** A hash of the settings with which the last attempt began. */
    settings: 'text?',
    /** The last REQUEST for which an order was begun. */
    requestId: 'text?',
    /** Whether `retryMs` is the end of a rate limit of the authority. */
    isLimited: 'boolean?',
    /** Those of the failures that count against the authority's limits, as validations do. */
    failedValidations: 'integer?',
    /** When to renew according to the authority (RFC 9773), and when to ask it again. */
    renewMs: 'integer?',
    askMs: 'integer?',
    /** The temporary errors in a row of that question, and the page that explains the answer. */
    askFailures: 'integer?',
    explanationUrl: 'text?',
    /** The end of the advised window, if that is within the certificate's first day. */
    urgentMs: 'integer?',
    /** How many certificates in a row were replaced after such advice. */
    urgentRenewals: 'integer?',
  }),
  budget: NAMES_MAX,
  hasPrivateKeys: true,
})

type ValueOf<Kind> = Kind extends RecordKind<infer Value> ? Value : never

export type StoredCertificate = ValueOf<typeof CERTIFICATE>
export type StoredAccount = ValueOf<typeof ACCOUNT>
export type Progress = ValueOf<typeof PROGRESS>
