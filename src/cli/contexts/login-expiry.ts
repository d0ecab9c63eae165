import { readPikoToken } from '#io/jwt/piko-token.ts'
import { DAY_MS } from '#std/duration.ts'
import { shellQuote } from '#std/shell-quote.ts'
import { formatAge } from '../api/terminal-table.ts'
import type { CommandContext } from '#io/command/command.ts'
import type { Login } from './context-file.ts'

/** A login is reported in the last tenth of its lifetime, but no earlier than a week ahead. */
const WARNING_FRACTION = 0.1
const WARNING_PERIOD_MAX_MS = 7 * DAY_MS
const CHECK_INTERVAL_MS = 10_000

/** Returns a token's `exp` claim as an RFC 3339 timestamp, or undefined if it never expires. */
export function readTokenExpiry(token: string): string | undefined {
  const date = new Date(readPikoToken(token).identity.expiresAtMs)
  return Number.isNaN(date.getTime()) ? undefined : date.toISOString()
}

/** Returns a warning if the login expires soon and cannot be refreshed. */
export function findExpiryWarning({ url, token, oidc }: Login): string | undefined {
  const expiresAt = readTokenExpiry(token)
  if (expiresAt === undefined || oidc?.refreshToken) return undefined
  const lifetimeMs = Date.parse(expiresAt) - readPikoToken(token).identity.issuedAtMs
  const remainingMs = Date.parse(expiresAt) - Date.now()
  const periodMs = Math.min(lifetimeMs * WARNING_FRACTION, WARNING_PERIOD_MAX_MS)
  if (remainingMs <= 0 || remainingMs > periodMs) return undefined
  const remedy = `${oidc ? '' : 'get a new token, then '}run piko login ${shellQuote(url)}`
  return `piko: warning: your login expires ${formatAge(expiresAt)}; ${remedy}\n`
}

/** Warns once for each token, now or when it nears its expiry. Does not keep the process alive. */
export function watchLoginExpiry(readLogin: () => Login, context: CommandContext): void {
  let reportedToken: string | undefined
  const check = (): void => {
    try {
      const login = readLogin()
      const warning = findExpiryWarning(login)
      if (warning === undefined || login.token === reportedToken) return
      reportedToken = login.token
      context.warn(warning)
    } catch {
      // The command reports a deleted or unreadable login when it next needs the token.
    }
  }
  check()
  setInterval(check, CHECK_INTERVAL_MS).unref()
}
