import { bareToken } from '../../std/key-text.ts'
import type { Enrollment, TokenSource } from './connect-options.ts'
import { onAbort } from './abort-hooks.ts'
import { PikoError } from './piko-error.ts'

/** Visible ASCII only (RFC 9110 §5.5), so that a token cannot inject another header. */
const TOKEN = /^[\x21-\x7e]+$/

export interface TokenDeadline {
  /** Timeout for a token function. */
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

/**
 * Builds the Authorization header, calling the token function if there is one. Rejects with a
 * PikoError if the function fails or the token contains characters that are invalid in a header.
 */
export async function authorizationFields(
  token: TokenSource | undefined,
  deadline: TokenDeadline,
): Promise<Record<string, string>> {
  const given = typeof token === 'function' ? await callFunction(token, deadline) : (token ?? '')
  if (typeof given !== 'string') {
    throw new PikoError('invalid-option', `token: must be a string, got ${typeof given}`)
  }
  const text = bareToken(given)
  if (text === '') return {}
  if (/^\$\{\w+(?::[^}]*)?\}$/.test(text)) {
    throw new PikoError('invalid-option', `token: is the placeholder ${text}, which was not replaced`)
  }
  // Keep the token out of the message, since most of it may be valid.
  if (!TOKEN.test(text)) {
    throw new PikoError('invalid-option', 'token: contains invalid characters')
  }
  return { authorization: `Bearer ${text}` }
}

export function isEnrollment(token: TokenSource | undefined): token is Enrollment {
  return typeof token === 'function' && 'refused' in token
}

async function callFunction(
  token: () => unknown,
  { timeoutMs, signal }: TokenDeadline,
): Promise<unknown> {
  let timer: NodeJS.Timeout | undefined
  let forget = (): void => {}
  const ended = new Promise<never>((_resolve, reject) => {
    const late = `the token function took over ${timeoutMs} ms`
    timer = setTimeout(() => reject(new PikoError('token-failed', late)), timeoutMs)
    forget = onAbort(signal, () => reject(new PikoError('aborted')))
  })
  try {
    return await Promise.race([token(), ended])
  } catch (cause) {
    if (cause instanceof PikoError) throw cause
    throw new PikoError('token-failed', undefined, { cause })
  } finally {
    clearTimeout(timer)
    forget()
  }
}
