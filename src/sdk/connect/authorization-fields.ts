import { bareToken } from '../../std/key-text.ts'
import type { Enrollment, TokenSource } from './connect-options.ts'
import { onAbort } from './abort-hooks.ts'
import { PikoError } from './piko-error.ts'

/** Visible ASCII characters only (RFC 9110 §5.5), so that a token cannot contain another field. */
const TOKEN = /^[\x21-\x7e]+$/

export interface TokenDeadline {
  /** How long a token function may take. */
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

/**
 * The authorization field with the token; calls a token function. Rejects with a PikoError when the
 * function fails, or when the token has characters that a field cannot have.
 */
export async function authorizationFields(
  token: TokenSource | undefined,
  deadline: TokenDeadline,
): Promise<Record<string, string>> {
  const given = typeof token === 'function' ? await callFunction(token, deadline) : (token ?? '')
  if (typeof given !== 'string') {
    throw new PikoError('invalid-option', `token: must be a string, and is ${typeof given}`)
  }
  const text = bareToken(given)
  if (text === '') return {}
  if (/^\$\{\w+(?::[^}]*)?\}$/.test(text)) {
    throw new PikoError('invalid-option', `token: is ${text}, which was not replaced`)
  }
  // The message does not contain the token: most of it may be valid.
  if (!TOKEN.test(text)) {
    throw new PikoError('invalid-option', 'token: has characters that a token cannot have')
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
