/**
 * The renewal of a token on an open tunnel, for listeners that announce `renews-token`:
 *
 *     node       101, x-piko-renew-in: 1620000       only if the tunnel ends with its token
 *     listener   a new stream: "Bearer …", FIN       when that many milliseconds have passed
 *     node       {"renew_in_ms":1620000}, FIN        the tunnel has the new token
 *                {}                                  the same, and the token has no end
 *                {"error":"expired token"}           the last response on this tunnel
 *
 * A stream without bytes changes nothing and asks for the time again, because the clocks of two
 * machines drift apart. A listener has one such stream at a time, and pauses between two.
 */
export type RenewalAnswer =
  /** Infinite: never. */
  { readonly renewInMs: number } | { readonly error: string }

/** The most bytes in each direction of the stream: as many as the head of a handshake may have. */
export const RENEWAL_BYTES_MAX = 16_384

/** The shortest time from the end of one stream to the next. */
export const RENEWAL_PAUSE_MS = 100

/** The value of RENEW_IN_FIELD; infinite when it is missing or malformed. */
export function parseRenewIn(field: unknown): number {
  const isValid = typeof field === 'string' && /^\d{1,15}$/.test(field)
  return isValid ? Number(field) : Number.POSITIVE_INFINITY
}

export function serializeRenewalAnswer(answer: RenewalAnswer): string {
  if ('error' in answer) return JSON.stringify({ error: answer.error })
  return JSON.stringify(Number.isFinite(answer.renewInMs) ? { renew_in_ms: answer.renewInMs } : {})
}

export function parseRenewalAnswer(text: string): RenewalAnswer {
  try {
    const { error, renew_in_ms: renewInMs } = JSON.parse(text) as Record<string, unknown>
    return typeof error === 'string' ? { error } : { renewInMs: parseRenewIn(String(renewInMs)) }
  } catch {
    return { error: 'malformed response' }
  }
}
