import { hasServerCode } from '#sdk/connect/connect-error.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'

/** A login from `piko login`, used instead of `connect.token`. */
export interface ForwardLogin {
  readonly url: string
  readonly token: () => Promise<string>
  readonly discard: () => Promise<void>
}

/** Never rejects: the dial error is the one to report, and a revoked token is useless anyway. */
export async function discardIfRevoked(
  login: ForwardLogin | undefined,
  error: unknown,
): Promise<void> {
  if (hasServerCode(error, 'revoked-token')) await login?.discard().catch(() => {})
}

/** Whether the login had no token to give, for example because another process discarded it. */
export function isLoginGone(error: unknown): boolean {
  return error instanceof PikoError && error.code === 'unauthorized' && error.status === undefined
}

/** Tells the user how to fix a dial that the node rejected. */
export function getLoginHint({ url }: ForwardLogin, error: PikoError): string | undefined {
  if (error.status !== 401) return undefined
  return hasServerCode(error, 'endpoint-not-permitted')
    ? 'check the name, or ask the operator to let your account connect to it'
    : `run piko login ${url}`
}
