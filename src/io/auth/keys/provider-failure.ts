import { ISSUER_MISMATCH } from './issuer-metadata.ts'
import { describeError, errorCode } from '#std/errors.ts'
import { isObject } from '#std/shape.ts'
import { formatClaimTime } from '../../jwt/claims.ts'

/** Why a login at the provider failed. */
export interface ProviderFailure {
  /**
   * The kind of failure:
   *
   * - `unavailable`: the provider could not be reached, is overloaded, or failed in some other way.
   * - `denied`: the provider denied this user.
   * - `refused`: the provider rejected the code or the client, or Piko rejected its response.
   * - `stale`: the provider did not reauthenticate the user although that was required.
   */
  readonly failure: 'unavailable' | 'denied' | 'refused' | 'stale'
  /**
   * The full error message, for logs only. May contain internal addresses and attacker-controlled
   * text.
   */
  readonly reason: string
  /** The part of the reason that may be shown in the browser. */
  readonly note?: string
}

const REASON_LENGTH_MAX = 500
const VALUE_LENGTH_MAX = 150

/** The `openid-client` error codes for a response that was parsed but failed validation. */
const VALIDATION_ERROR_CODES = new Set([
  'OAUTH_INVALID_RESPONSE',
  'OAUTH_JSON_ATTRIBUTE_COMPARISON_FAILED',
  'OAUTH_JWT_CLAIM_COMPARISON_FAILED',
  'OAUTH_JWT_TIMESTAMP_CHECK_FAILED',
  'OAUTH_UNSUPPORTED_OPERATION',
])

/** Converts an error from discovery, an HTTP request or `openid-client` to a ProviderFailure. */
export function toProviderFailure(error: unknown): ProviderFailure {
  const { error: code, error_description: description, cause } = error as Record<string, unknown>
  const providerMessage = [code, description].filter((part) => typeof part === 'string').join(': ')
  if (providerMessage !== '')
    return createPublicFailure(code === 'access_denied' ? 'denied' : 'refused', providerMessage)
  if (cause instanceof Error && VALIDATION_ERROR_CODES.has(errorCode(error) ?? '')) {
    // Do not include the whole cause chain, which may contain a token.
    return createPublicFailure('refused', describeMismatch(cause.cause) ?? cause.message)
  }
  const status = cause instanceof Response ? ` (status ${cause.status})` : ''
  const reason = (describeError(error) + status).slice(0, REASON_LENGTH_MAX)
  if (errorCode(error) !== ISSUER_MISMATCH) return { failure: 'unavailable', reason }
  return {
    failure: 'refused',
    reason,
    note: "the provider's issuer does not match the configured issuer",
  }
}

/** Creates a failure whose reason may be shown in the browser. */
export function createPublicFailure(
  failure: ProviderFailure['failure'],
  text: string,
): ProviderFailure {
  const reason = text.slice(0, REASON_LENGTH_MAX)
  return { failure, reason, note: reason }
}

/**
 * Formats the expected and actual values from the details of a failed `openid-client` comparison.
 */
function describeMismatch(details: unknown): string | undefined {
  if (!isObject(details)) return undefined
  const { claim, claims, attribute, body, header, parameters, expected, now, tolerance } = details
  const formatMismatch = (label: string, actual: unknown): string =>
    `${label}: expected ${formatValue(expected)}, found ${formatValue(actual)}`
  if (typeof claim === 'string' && isObject(claims)) {
    const label = `${claim} claim of the ID token`
    if (typeof now !== 'number') return formatMismatch(label, claims[claim])
    const leewaySeconds = Number(tolerance)
    const expectedBound =
      claim === 'exp'
        ? `after ${formatClaimTime(now - leewaySeconds)}`
        : `by ${formatClaimTime(now + leewaySeconds)}`
    const remedy = 'synchronize the clocks, or raise auth.leeway'
    return (
      `${label}: expected ${expectedBound}, found ` +
      `${formatClaimTime(Number(claims[claim]))}; ${remedy}`
    )
  }
  if (expected === undefined) return undefined
  if (attribute === 'sub' && isObject(body))
    return formatMismatch('sub claim in the userinfo response', body['sub'])
  if (isObject(header)) return formatMismatch('alg header of the token', header['alg'])
  if (!(parameters instanceof URLSearchParams)) return undefined
  return formatMismatch('iss parameter of the callback', parameters.get('iss'))
}

function formatValue(value: unknown): string {
  return value === undefined ? 'none' : JSON.stringify(value).slice(0, VALUE_LENGTH_MAX)
}
