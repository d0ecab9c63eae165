/**
 * Token renewal on an open tunnel, for listeners that announce `renews-token`:
 *
 *     node       101, x-piko-renew-in: 1620000       only if the tunnel closes at token expiry
 *     listener   a new stream: "Bearer …", FIN       after that many milliseconds
 *     node       {"renew_in_ms":1620000}, FIN        the tunnel now uses the new token
 *                {}                                  the same, and the token never expires
 *                {"error":"expired token"}           no more renewals on this tunnel
 *
 * An empty stream only queries the time until the next renewal, which corrects for clock drift
 * between the two machines. A listener opens one renewal stream at a time, with a pause between
 * them. A node can also ask for a renewal at any time, with the signal `renewToken`.
 */
export type RenewalResponse =
  /** `renewInMs` is infinite if the token never needs renewal. */
  { readonly renewInMs: number } | { readonly error: string }

/**
 * Maximum bytes in each direction of a renewal stream. Equal to the size limit for the tunnel
 * handshake's headers.
 */
export const RENEWAL_BYTES_MAX = 16_384

/**
 * Starts a renewal stream that carries a request of the enrollment protocol, for nodes with
 * `issues-tokens`. The POST body follows, or nothing for the GET. A refusal is `{}`.
 */
export const ENROLL_PREFIX = 'Enroll '

/** Minimum time between the end of one renewal stream and the start of the next. */
export const RENEWAL_INTERVAL_MIN_MS = 100

/** Parses RENEW_IN_HEADER. Returns infinity if it is missing or malformed. */
export function parseRenewIn(header: unknown): number {
  const isValid = typeof header === 'string' && /^\d{1,15}$/.test(header)
  return isValid ? Number(header) : Number.POSITIVE_INFINITY
}

export function serializeRenewalResponse(answer: RenewalResponse): string {
  if ('error' in answer) return JSON.stringify({ error: answer.error })
  return JSON.stringify(Number.isFinite(answer.renewInMs) ? { renew_in_ms: answer.renewInMs } : {})
}

export function parseRenewalResponse(text: string): RenewalResponse {
  try {
    const { error, renew_in_ms: renewInMs } = JSON.parse(text) as Record<string, unknown>
    return typeof error === 'string' ? { error } : { renewInMs: parseRenewIn(String(renewInMs)) }
  } catch {
    return { error: 'malformed response' }
  }
}
