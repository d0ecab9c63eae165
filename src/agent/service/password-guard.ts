import { createHash, timingSafeEqual } from 'node:crypto'
import { headerListItems, headerValue, type RawHeaders, withoutHeader } from '#core/http/headers.ts'
import type { RequestHead } from '#core/http1/head/head-parser.ts'
import { BASIC_CHALLENGE, parseBasicAuth } from '#io/net/http/basic-auth.ts'
import { isPreflight, mayUseAmbientCredentials } from '#io/net/http/cross-origin.ts'
import { type LocalReply, localReply, requestError } from '#io/net/http/local-reply.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import { bucketDebtMs, chargeBucket } from '#std/token-bucket.ts'
import { PasswordSessions, SESSION_TTL_MS } from './password-sessions.ts'
import { getSender } from './request-sender.ts'

interface RateLimit {
  readonly burst: number
  readonly intervalMs: number
}

const CLIENT_LIMIT: RateLimit = { burst: 10, intervalMs: 6_000 }
/** Applies to all clients together, because a raw TCP connection can forge X-Forwarded-For. */
const LISTENER_LIMIT: RateLimit = { burst: 100, intervalMs: 1_000 }
const CLIENTS_MAX = 10_000

const PASSWORD_REQUIRED: LocalReply = {
  status: 401,
  error: 'password required',
  kind: 'request',
  headers: BASIC_CHALLENGE,
}
const WRONG_PASSWORD: LocalReply = { ...PASSWORD_REQUIRED, error: 'wrong password' }
const CROSS_ORIGIN_DENIED = requestError(403, 'pages of other origins may not use this password')

/**
 * Lets any page send an Authorization header. Browsers reject these wildcards for a request that
 * includes the visitor's cookies or cached password (Fetch standard, "CORS check").
 */
const PREFLIGHT_REPLY: LocalReply = {
  ...localReply(204, {
    'Access-Control-Allow-Origin': '*',
    'Access-Control-Allow-Methods': '*',
    'Access-Control-Allow-Headers': 'authorization, *',
  }),
  error: 'CORS preflight',
}

export interface PasswordAdmission {
  /** Added to the service's response, which shared caches must not store. */
  readonly responseHeaders: Readonly<RawHeaders>
}

interface ClientState {
  fullAtMs?: number
  /** Exempts the client from the listener's limit, so that others' guesses cannot lock it out. */
  hasAuthenticated?: true
  /** Repeating this guess is free: a browser resends an outdated password with every request. */
  lastGuess?: Buffer
}

/**
 * Requires a password with HTTP Basic authentication. Any user name is accepted, except in
 * cross-origin requests. A password such as `ann:secret` also matches the user `ann` with the
 * password `secret`.
 */
export class PasswordGuard {
  private readonly passwordHash: Buffer
  private readonly sessions = new PasswordSessions()
  /** Keyed by a hash of the client's address, whose length the client may control. */
  private readonly clients = new BoundedMap<string, ClientState>(CLIENTS_MAX)
  private fullAtMs: number | undefined

  constructor(password: string) {
    this.passwordHash = sha256(password.normalize())
  }

  /**
   * Admits a request that has the password or a session cookie, or returns the response that
   * rejects it. Removes both credentials, so that they reach neither the service nor the logs.
   */
  check(head: RequestHead, nowMs: number): PasswordAdmission | LocalReply {
    const sessionMs = this.sessions.takeRemainingMs(head)
    if (isFromOtherOrigin(head)) {
      const rejection = this.checkOtherOrigin(head, sessionMs > 0, nowMs)
      head.headers = withoutHeader(head.headers, 'authorization')
      return rejection ?? { responseHeaders: [] }
    }
    const denial = this.checkPassword(head, nowMs)
    // In a session, other credentials are the application's. The rate limits still apply to Basic
    // credentials, or a stolen cookie would allow unlimited guesses.
    if (sessionMs > 0 && denial?.status === 401) return { responseHeaders: [] }
    head.headers = withoutHeader(head.headers, 'authorization')
    if (denial !== undefined) return denial
    const needsCookie = sessionMs < SESSION_TTL_MS / 2
    return { responseHeaders: needsCookie ? ['Set-Cookie', this.sessions.issue(head)] : [] }
  }

  /**
   * Browsers attach a visitor's cached Basic credentials to any page's requests, like a cookie. A
   * page shows that it knows the password by sending its own host name as the user name.
   */
  private checkOtherOrigin(
    head: RequestHead,
    hasSession: boolean,
    nowMs: number,
  ): LocalReply | undefined {
    const requestedHeaders = headerListItems(head.headers, 'access-control-request-headers')
    if (isPreflight(head) && requestedHeaders.includes('authorization')) return PREFLIGHT_REPLY
    // A browser sends the credentials in a WebSocket's URL only after a 401.
    const isWebSocket = headerListItems(head.headers, 'upgrade').includes('websocket')
    const denial = isWebSocket
      ? { ...PASSWORD_REQUIRED, error: CROSS_ORIGIN_DENIED.error }
      : CROSS_ORIGIN_DENIED
    const credentials = parseBasicAuth(headerValue(head.headers, 'authorization') ?? '')
    if (credentials === undefined) return hasSession ? denial : PASSWORD_REQUIRED
    const origin = headerValue(head.headers, 'origin') ?? ''
    const pageHost = URL.canParse(origin) ? new URL(origin).hostname : ''
    const isSentByPage = pageHost !== '' && credentials.user === pageHost
    return isSentByPage ? this.checkPassword(head, nowMs) : denial
  }

  /** Returns undefined if the request has the correct password. */
  private checkPassword(head: RequestHead, nowMs: number): LocalReply | undefined {
    const credentials = parseBasicAuth(headerValue(head.headers, 'authorization') ?? '')
    if (credentials === undefined) return PASSWORD_REQUIRED
    const { address, forwardedFor } = getSender({ head })
    const clientKey = sha256(`${forwardedFor},${address}`).toString('latin1')
    const client = this.clients.get(clientKey) ?? {}
    const waitMs = Math.max(
      getWaitMs(client.fullAtMs, CLIENT_LIMIT, nowMs),
      client.hasAuthenticated ? 0 : getWaitMs(this.fullAtMs, LISTENER_LIMIT, nowMs),
    )
    // Do not compare the password while a limit applies: a success would confirm the guess.
    if (waitMs > 0) return tooManyGuesses(waitMs)
    this.clients.delete(clientKey)
    this.clients.set(clientKey, client)
    const { user = '', password } = credentials
    // The guess includes the user name, or varying only that name would be a free repetition.
    const guess = sha256(`${user}:${password}`.normalize())
    const candidates = [sha256(password.normalize()), guess]
    if (candidates.some((candidate) => timingSafeEqual(candidate, this.passwordHash))) {
      client.hasAuthenticated = true
      return undefined
    }
    if (client.lastGuess?.equals(guess) === true) return WRONG_PASSWORD
    client.lastGuess = guess
    client.fullAtMs = chargeBucket(client.fullAtMs, CLIENT_LIMIT.intervalMs, nowMs)
    this.fullAtMs = chargeBucket(this.fullAtMs, LISTENER_LIMIT.intervalMs, nowMs)
    return WRONG_PASSWORD
  }
}

/** Whether a page of another origin sent the request, other than by linking to the endpoint. */
function isFromOtherOrigin({ method, headers }: RequestHead): boolean {
  const origin = headerValue(headers, 'origin')
  // Some webhook senders put a bare host name in Origin, which a browser never does.
  if (origin !== undefined && origin !== 'null' && !origin.includes('://')) return false
  const host = headerListItems(headers, 'x-forwarded-host')[0] ?? headerValue(headers, 'host') ?? ''
  // The node reports `http` if it does not know that a load balancer terminates TLS.
  const isSecure =
    headerListItems(headers, 'x-forwarded-proto')[0] === 'https' ||
    origin?.startsWith('https:') === true
  const ownOrigin = `${isSecure ? 'https' : 'http'}://${host.toLowerCase()}`
  return !mayUseAmbientCredentials(method, headers, ownOrigin)
}

function getWaitMs(fullAtMs: number | undefined, limit: RateLimit, nowMs: number): number {
  return bucketDebtMs(fullAtMs, nowMs) - (limit.burst - 1) * limit.intervalMs
}

function tooManyGuesses(waitMs: number): LocalReply {
  const headers = { 'Retry-After': String(Math.ceil(waitMs / 1_000)) }
  return { status: 429, error: 'too many wrong passwords', kind: 'request', headers }
}

function sha256(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
