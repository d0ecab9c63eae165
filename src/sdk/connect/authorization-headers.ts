import { normalizeToken } from '#std/key-text.ts'
import type { Enrollment, TokenSource } from './connect-options.ts'
import { onAbort } from './abort-hooks.ts'
import { PikoError } from './piko-error.ts'

/**
 * Matches a valid token. Only visible ASCII is allowed (RFC 9110 §5.5), which prevents header
 * injection.
 */
const TOKEN_PATTERN = /^[\x21-\x7e]+$/

export interface TokenDeadline {
  /** Timeout for a token function. */
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

/**
 * Builds the Authorization header, calling the token function if there is one. Rejects with a
 * PikoError if the function fails or the token contains characters that are invalid in a header.
 */
export async function buildAuthorizationHeaders(
  token: TokenSource | undefined,
  deadline: TokenDeadline,
): Promise<Record<string, string>> {
  const rawToken =
    typeof token === 'function' ? await callTokenFunction(token, deadline) : (token ?? '')
  if (typeof rawToken !== 'string') {
    throw new PikoError('invalid-option', `token: must be a string, got ${typeof rawToken}`)
  }
  const text = normalizeToken(rawToken)
  if (text === '') return {}
  if (/^\$\{\w+(?::[^}]*)?\}$/.test(text)) {
    throw new PikoError(
      'invalid-option',
      `token: is the placeholder ${text}, which was not replaced`,
    )
  }
  // Do not include the token in the error message: it may be a real secret with one bad character.
  if (!TOKEN_PATTERN.test(text)) {
    throw new PikoError('invalid-option', 'token: contains invalid characters')
  }
  return { authorization: `Bearer ${text}` }
}

export function isEnrollment(token: TokenSource | undefined): token is Enrollment {
  return typeof token === 'function' && 'refused' in token
}

async function callTokenFunction(
  token: () => unknown,
  { timeoutMs, signal }: TokenDeadline,
): Promise<unknown> {
  let timer: NodeJS.Timeout | undefined
  let removeAbortHook = (): void => {}
  const deadline = new Promise<never>((_resolve, reject) => {
    const timeoutMessage = `the token function timed out after ${timeoutMs} ms`
    timer = setTimeout(() => reject(new PikoError('token-failed', timeoutMessage)), timeoutMs)
    removeAbortHook = onAbort(signal, () => reject(new PikoError('aborted')))
  })
  try {
    return await Promise.race([token(), deadline])
  } catch (cause) {
    if (cause instanceof PikoError) throw cause
    throw new PikoError('token-failed', undefined, { cause })
  } finally {
    clearTimeout(timer)
    removeAbortHook()
  }
}
