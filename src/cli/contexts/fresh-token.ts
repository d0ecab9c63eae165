import { setTimeout as wait } from 'node:timers/promises'
import type { ConnectTarget } from '#sdk/connect/connect.ts'
import { hasServerCode } from '#sdk/connect/connect-error.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'
import { describeError } from '#std/errors.ts'
import { StateDirLock } from '../state-dir-lock.ts'
import { getContextPath, type ProviderSession } from './context-file.ts'
import { toQueryTarget } from './query-target.ts'
import type { SavedLogin } from './saved-login.ts'

/** How long to wait for another process's refresh. Less than the default `connect.timeout`. */
const LOCK_TIMEOUT_MS = 25_000
const RETRY_MS = 250
const RETRY_MAX_MS = 1_500
const ATTEMPTS_MAX = 3
/** A token with this much time left is used without waiting for a retry or another process. */
const SAFE_REMAINING_MS = 10_000

/** How the running command reaches the node. Its flags may differ from the saved settings. */
type NodeRoute = Pick<ConnectTarget, 'tls' | 'proxyUrl'>

/**
 * Returns the login's token, refreshing it once half of its lifetime has passed. If that fails, the
 * old token is used until it expires.
 *
 * A provider that rotates refresh tokens ends the session if one is used twice, so only the holder
 * of a lock refreshes, and other processes read the result from the file. The kernel releases the
 * lock if its holder dies. The lock is never taken from a suspended holder, which may have sent its
 * request already.
 */
export async function getFreshToken(saved: SavedLogin, route: NodeRoute): Promise<string> {
  const deadlineMs = performance.now() + LOCK_TIMEOUT_MS
  const { token: firstToken } = saved.read()
  let failureCount = 0
  let reason = 'another piko process is refreshing it, and may be suspended'
  for (let tries = 0; ; tries++) {
    const { token, oidc, url } = saved.read()
    if (oidc === undefined || token !== firstToken) return token
    const remainingMs = getRemainingMs(oidc)
    if (remainingMs > (oidc.expiresAtMs - oidc.receivedAtMs) / 2) return token
    if (tries > 0 && remainingMs > SAFE_REMAINING_MS) return token
    const hasEnded = oidc.refreshToken === ''
    if (hasEnded || failureCount === ATTEMPTS_MAX || performance.now() > deadlineMs) {
      if (remainingMs > 0) return token
      throw hasEnded
        ? new PikoError('unauthorized', `your login has expired; run piko login ${url}`)
        : new PikoError('token-failed', `failed to refresh your login: ${reason}`)
    }
    // Simultaneous attempts to take the lock all fail, so back off with jitter.
    await wait(Math.min(RETRY_MS * tries, RETRY_MAX_MS) * (0.5 + Math.random()))
    try {
      await tryRefresh(saved, token, route)
    } catch (error) {
      if (hasServerCode(error, 'revoked-token')) {
        const { code, status, serverCode } = error
        const message = `${error.message}; the saved login was deleted`
        throw new PikoError(code, `${message}; run piko login ${url}`, { status, serverCode })
      }
      failureCount += 1
      reason = describeError(error)
    }
  }
}

/** If the clock was set back, the token's age is unknown and it counts as expired. */
function getRemainingMs({ receivedAtMs, expiresAtMs }: ProviderSession): number {
  return Date.now() < receivedAtMs ? 0 : expiresAtMs - Date.now()
}

/** Refreshes `token`, unless another process holds the lock or has already replaced the token. */
async function tryRefresh(saved: SavedLogin, token: string, route: NodeRoute): Promise<void> {
  const directory = `${getContextPath(saved.env)}.refresh.lock`
  const lock = new StateDirLock({ directory, program: 'login', acquireTimeoutMs: 0 })
  try {
    await lock.acquire()
  } catch {
    return
  }
  try {
    const login = saved.read()
    if (login.token !== token || !login.oidc?.refreshToken) return
    // A node accepts tokens issued after a revocation, so refreshing would undo the revocation.
    const { fetchAccountInfo } = await import('#sdk/connect/node-queries.ts')
    await fetchAccountInfo({ ...toQueryTarget(login), ...route }).catch(async (error: unknown) => {
      if (hasServerCode(error, 'revoked-token')) await saved.replace(token, undefined)
      else if (error instanceof PikoError && error.status === 401) return
      throw error
    })
    // Check that the file is writable before the provider invalidates the saved refresh token.
    await saved.replace(token, login)
    const { redeemRefreshToken } = await import('../oidc/refresh-grant.ts')
    const { changes, error } = await redeemRefreshToken(login.oidc)
    await saved.replace(token, { ...login, ...changes })
    if (error !== undefined) throw error
  } finally {
    lock.release()
  }
}
