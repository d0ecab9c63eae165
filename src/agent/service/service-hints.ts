import { Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { headerValue, type RawHeaders } from '#core/http/headers.ts'
import type { HeadRewriteSettings } from '#io/net/http/head-rewrite.ts'
import { CHECK_TIMEOUT_MS } from '#io/net/pool/health-check.ts'
import type { ServiceDialer } from '#io/net/socket/socket-dialer.ts'
import { UNVERIFIED_SERVICE_OPTIONS } from '#io/net/tls/client-tls.ts'
import type { ServiceAddress } from './service-address.ts'
import { isSameOrigin } from './websocket-origin-check.ts'

interface RequestHead {
  readonly method: string
  readonly headers: Readonly<RawHeaders>
}

const SAFE_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE'])
/**
 * The Server headers of those that answer plain HTTP on a TLS port with a 400. Go sends none. Other
 * servers are not probed after a 400, because Django's logs a misleading error for each handshake.
 */
const PLAINTEXT_400_SERVERS = /^(?:$|nginx|openresty|apache)/i
/** After this many consecutive failures, a plain HTTP service may have switched to HTTPS. */
const REPROBE_FAILURES = 2

export const CONNECTION_LIMIT_HINT =
  'the service refused a connection while others were open; if it has few sockets, set or lower ' +
  '--http-client.max-conns (http_client.max_conns in the configuration file)'

/** Infers from an HTTP service's responses that the listener needs different settings. */
export class ServiceHints {
  /** Whether a service that is addressed with http:// has completed a TLS handshake. */
  expectsTls = false
  /** Whether the service appears to reject its public origin, because Host is rewritten. */
  isOriginRejected = false
  /** Whether the service has rejected a Host header the way webpack-dev-server does. */
  isWebpackRejection = false
  /** Whether a TLS probe is under way, so that the cause of a 400 is still unknown. */
  isProbing = false
  /** Whether the service's first responses were 400s, which X-Forwarded-For may have caused. */
  isForwardedForRejected = false
  /** When the service last refused a connection while others were open. */
  connectionRefusedAtMs = Number.NEGATIVE_INFINITY
  private readonly service: ServiceAddress
  private readonly dialer: ServiceDialer
  /** False if Origin cannot be the cause of a 403, or once the service has accepted it. */
  private mayRejectOrigin: boolean
  private isProbeDue = false
  /** False once a probe has started, or the service has proved that it speaks plain HTTP. */
  private mayProbe = true
  /** Failures since the last plain HTTP response. Undefined until there has been one. */
  private failureStreak: number | undefined

  constructor(
    service: ServiceAddress,
    { hostHeader, requestHeaders }: HeadRewriteSettings,
    dialer: ServiceDialer,
  ) {
    const { set, setFromFile, remove } = requestHeaders
    const changedNames = [...remove, ...[...set, ...setFromFile].map(([name]) => name)]
    this.service = service
    this.dialer = dialer
    this.mayRejectOrigin =
      hostHeader !== 'preserve' && !changedNames.some((name) => name.toLowerCase() === 'origin')
  }

  /** Records that the service accepted a connection, but sent no valid response. */
  recordFailure(): void {
    this.isProbeDue = true
    if (this.failureStreak !== undefined && ++this.failureStreak === REPROBE_FAILURES)
      this.mayProbe = true
  }

  recordResponse(request: RequestHead, status: number, headers: Readonly<RawHeaders>): void {
    this.isWebpackRejection ||= isWebpackRejection(status, headers)
    if (status === 400) {
      this.isProbeDue ||= PLAINTEXT_400_SERVERS.test(headerValue(headers, 'server') ?? '')
      return
    }
    this.expectsTls = this.isForwardedForRejected = false
    this.failureStreak = 0
    this.mayProbe = false
    if (!this.mayRejectOrigin || !isSameOriginWrite(request)) return
    if (status === 403) this.isOriginRejected = true
    else if (status < 400) this.mayRejectOrigin = this.isOriginRejected = false
  }

  /** Attempts a TLS handshake if a failure suggests that the service expects one. */
  probe(): void {
    if (this.service.tls || this.service.path !== undefined || this.isProbing) return
    if (!this.isProbeDue || !this.mayProbe) return
    this.mayProbe = false
    this.isProbing = true
    const finish = (): void => {
      this.isProbing = false
    }
    this.dialer.dial(this.service, {}, (result) => {
      if (!(result instanceof Socket)) return finish()
      // No data is sent, so the certificate does not matter.
      const options = { ...UNVERIFIED_SERVICE_OPTIONS, socket: result, rejectUnauthorized: false }
      const socket = connectTls(options, () => {
        this.expectsTls = true
        socket.end()
      })
      socket.on('error', () => socket.destroy()).on('close', finish)
      setTimeout(() => socket.destroy(), CHECK_TIMEOUT_MS).unref()
    })
  }
}

/** Recognizes webpack-dev-server's "Invalid Host header" response without reading the body. */
function isWebpackRejection(status: number, headers: Readonly<RawHeaders>): boolean {
  return (
    status === 403 &&
    headerValue(headers, 'x-powered-by') === 'Express' &&
    headerValue(headers, 'content-length') === String('Invalid Host header'.length)
  )
}

function isSameOriginWrite({ method, headers }: RequestHead): boolean {
  return !SAFE_METHODS.has(method) && isSameOrigin(headers)
}
