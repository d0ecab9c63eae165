import { shapeValidator } from '#std/shape.ts'
import { sha256 } from '../../state/records/store/record.ts'
import { defineRecordKind, type RecordKind } from '../../state/records/record-kind.ts'
import type { ChallengeType } from './settings.ts'

/** The maximum number of host names for which a cluster holds certificates. */
export const NAMES_MAX = 10_000

/**
 * A certificate, keyed by the single lowercase name that it covers: `shop.example.com` or
 * `*.example.com`. `chain` and `key` are PEM. The record expires with the certificate.
 */
export const CERTIFICATE_RECORD = defineRecordKind({
  name: 'acme-certificate',
  parse: shapeValidator({
    chain: 'text',
    key: 'text',
    directory: 'text',
    notBeforeMs: 'integer',
    notAfterMs: 'integer',
    /**
     * When Piko received the certificate. Used to compute its age, because CAs backdate
     * `notBefore`.
     */
    receivedMs: 'integer?',
    /**
     * When Piko received the previous certificates for this host name, within the last 7 days. CAs
     * rate-limit duplicate certificates.
     */
    earlierMs: 'list?',
  }),
  budget: NAMES_MAX,
  hasPrivateKeys: true,
})

/**
 * An operator's request for a new certificate order, keyed by host name. The request is pending
 * until the order starts or the host name gets a new certificate. Ordering jobs never write this
 * record, so a running job cannot overwrite the request.
 */
export const ORDER_REQUEST_RECORD = defineRecordKind({
  name: 'acme-request',
  parse: shapeValidator({ id: 'text', certificate: 'text' }),
  budget: NAMES_MAX,
})

/**
 * Marks a certificate as revoked by an operator, until it expires. Keyed by
 * `getCertificateRecordKey`. It is a separate record so that the revocation survives restoring the
 * certificate from a backup.
 */
export const REVOCATION_RECORD = defineRecordKind({
  name: 'acme-revocation',
  parse: shapeValidator({ revokedMs: 'integer' }),
  budget: NAMES_MAX,
})

/** Returns a key that identifies one specific certificate of a host name. */
export function getCertificateRecordKey(
  name: string,
  certificate: StoredCertificate | undefined,
): string {
  return `${name} ${certificate?.receivedMs ?? certificate?.notAfterMs ?? 0}`
}

/**
 * The response to an ACME challenge that the CA is about to validate, keyed by
 * `getChallengeRecordKey`.
 */
export const CHALLENGE_RECORD = defineRecordKind({
  name: 'acme-challenge',
  parse: shapeValidator({ name: 'text', keyAuthorization: 'text' }),
  budget: 1_000,
})

/**
 * Returns the key of a challenge record. `subject` is the host name for tls-alpn-01, and the token
 * for other challenge types.
 */
export function getChallengeRecordKey(type: ChallengeType, subject: string): string {
  return `${type} ${subject}`
}

/** The private key of the cluster's ACME account, keyed by the hash of the CA's directory URL. */
export const ACCOUNT_RECORD = defineRecordKind({
  name: 'acme-account',
  parse: shapeValidator({
    key: 'text',
    /** The account URL at the CA. Missing in records written by 0.3.0. */
    url: 'text?',
    /**
     * When this account was created automatically to replace an unusable account. Not set if an
     * operator requested the replacement.
     */
    replacedMs: 'integer?',
  }),
  budget: 100,
  hasPrivateKeys: true,
})

/** Returns the key of the account record for a directory URL. */
export function getAccountId(directory: string): string {
  return sha256(directory).toString('hex')
}

/**
 * The persisted state of a certificate order, keyed by host name. Any node can resume the order
 * from this record.
 */
export const PROGRESS_RECORD = defineRecordKind({
  name: 'acme-progress',
  parse: shapeValidator({
    directory: 'text',
    /** `notAfterMs` of the certificate that the next order replaces; 0 if there is none. */
    replacesMs: 'integer',
    /**
     * When the host name was charged to the weekly certificate budget, and for which tenant. The
     * time is 0 if the name was not charged.
     */
    admittedMs: 'integer',
    tenantId: 'text',
    /** The account whose quota was charged, if the host name belongs to a share. */
    account: 'text?',
    /** The challenge type to use for the next order. */
    challenge: 'text?',
    /** The URL of the order in progress, and the private key for the ordered certificate. */
    orderUrl: 'text?',
    orderKey: 'text?',
    /**
     * The ID of the ACME account that placed the order, the order's creation time, and its failure
     * count.
     */
    orderAccount: 'text?',
    orderedMs: 'integer?',
    orderFailures: 'integer?',
    /** The number of consecutive failed attempts, the last error, and when to retry. */
    failures: 'integer',
    error: 'text?',
    retryMs: 'integer?',
    /** A hash of the settings used for the last attempt. */
    settings: 'text?',
    /**
     * The ID of the last operator request (ORDER_REQUEST_RECORD) for which an order was started.
     */
    requestId: 'text?',
    /** Whether `retryMs` is the time at which a CA rate limit resets. */
    isLimited: 'boolean?',
    /**
     * The number of failed validations, and of other failures that count against the CA's rate
     * limits.
     */
    failedValidations: 'integer?',
    /** When the token buckets for failed validations and for DNS changes are full again. */
    validationsFullMs: 'integer?',
    dnsChangesFullMs: 'integer?',
    /**
     * The DNS answers seen since validation began to fail, when a new answer last appeared, and
     * which required record was still missing then.
     */
    dnsAnswers: 'list?',
    dnsChangedMs: 'integer?',
    missingRecord: 'text?',
    /** The renewal time suggested by the CA (ARI, RFC 9773), and when to poll ARI again. */
    renewMs: 'integer?',
    askMs: 'integer?',
    /** The number of consecutive transient ARI errors, and the CA's explanation URL. */
    askFailures: 'integer?',
    explanationUrl: 'text?',
    /**
     * The end of the CA's suggested renewal window. Only set for an urgent renewal: one that is due
     * within a day of issuance.
     */
    urgentMs: 'integer?',
    /**
     * The number of consecutive urgent renewals, meaning renewals that the CA requested within a
     * day of issuance.
     */
    urgentRenewals: 'integer?',
  }),
  budget: NAMES_MAX,
  hasPrivateKeys: true,
})

type RecordValue<Kind> = Kind extends RecordKind<infer Value> ? Value : never

export type StoredCertificate = RecordValue<typeof CERTIFICATE_RECORD>
export type StoredAccount = RecordValue<typeof ACCOUNT_RECORD>
export type OrderProgress = RecordValue<typeof PROGRESS_RECORD>
