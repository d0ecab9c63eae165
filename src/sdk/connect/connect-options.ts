import type { ClientTlsOptions } from '#io/net/tls/client-tls.ts'
import type { PikoError } from './piko-error.ts'

/**
 * A logger for the SDK. `console`, pino and winston all work, as does any object whose methods take
 * a message followed by an object of fields.
 */
export interface ClientLogger {
  debug(message: string, fields?: Readonly<Record<string, unknown>>): void
  info(message: string, fields?: Readonly<Record<string, unknown>>): void
  warn(message: string, fields?: Readonly<Record<string, unknown>>): void
  error(message: string, fields?: Readonly<Record<string, unknown>>): void
}

/**
 * A token, or a function that returns one. The function is called before every connection attempt.
 * For a listener, it is also called repeatedly during the second half of the token's lifetime,
 * until it returns a new token.
 */
export type TokenSource = string | (() => string | Promise<string>)

/**
 * The token function returned by `enroll`. Pass the same function to all of the application's
 * listeners.
 */
export interface Enrollment {
  /** Resolves with a valid token, enrolling first if necessary. Rejects with a PikoError. */
  (): Promise<string>
  /**
   * Resolves with a fresh token. Rejects if renewal fails, whereas calling the token function
   * directly falls back to the cached token.
   */
  readonly renewed?: () => Promise<string>
  /**
   * Called by a listener before `renewed`, to fetch the token without a new connection. `send`
   * makes one enrollment request on the listener's tunnel. Rejects only if `send` does.
   */
  readonly prefetch?: (send: (body?: object) => Promise<unknown>) => Promise<void>
  /**
   * Called by a listener when its token is rejected. Returns true if the listener should retry with
   * a new token.
   */
  readonly refused: (reason: PikoError) => boolean
}

/**
 * A string or a `URL`. Other values are rejected with the code `invalid-option`. The type is `any`
 * because applications both assign a `URL` to such options and read them as strings, which no
 * narrower type allows.
 */
// oxlint-disable-next-line typescript/no-explicit-any -- the comment above gives the reason
export type UrlOption = any

/** Options shared by listeners and dials. */
export interface ConnectOptions {
  /**
   * The URL of a Piko node, or of the load balancer in front of the nodes. Use the upstream port
   * for listeners and the proxy port for dials. The scheme may be http, https, ws or wss, and the
   * path is preserved. Default: the PIKO_URL environment variable, or else `http://localhost:8001`
   * for listeners and `http://localhost:8000` for dials.
   */
  readonly url?: UrlOption
  /** The token, sent as `Authorization: Bearer`. Default: the PIKO_TOKEN environment variable. */
  readonly token?: TokenSource | undefined
  /** The endpoint's tenant, if the nodes are configured with tenants. */
  readonly tenantId?: string | undefined
  /**
   * TLS settings for https and wss: the trusted CAs and a client certificate. Default: the CAs that
   * Node and the system trust.
   */
  readonly tls?: ClientTlsOptions | undefined
  /**
   * An http or https proxy to connect through with CONNECT, such as
   * `http://user:password@proxy:3128`. `false` disables proxies. Hosts in NO_PROXY are reached
   * directly. Default: the HTTPS_PROXY, HTTP_PROXY or ALL_PROXY environment variable.
   */
  readonly proxyUrl?: UrlOption
  /** Timeout for one connection attempt, in milliseconds. Infinity disables it. Default: 30,000. */
  readonly connectTimeoutMs?: number | undefined
  /**
   * Cancels the call and closes anything it opened. A pending `listen` or `dial` rejects with the
   * code `aborted`, a dialled connection fails with that code, and an open listener closes.
   */
  readonly signal?: AbortSignal | undefined
  /**
   * The logger. Default: none, in which case the SDK only emits process warnings when a listener
   * cannot connect or its connections go unhandled.
   */
  readonly logger?: ClientLogger | undefined
}

/** A listener's state, as passed to `onStatus`. */
export type ListenerStatus = 'connected' | 'reconnecting' | 'closed'

/** Options for `listen`, `serve` and `forward`. */
export interface ListenOptions extends ConnectOptions {
  /**
   * The number of tunnels to open, each to a different node, so that the endpoint stays reachable
   * when a node fails. Capped at the number of nodes in the cluster. Default: 2.
   */
  readonly tunnels?: number | undefined
  /**
   * How long existing connections stay open when their node becomes unresponsive, in milliseconds.
   * The listener reconnects meanwhile. 0 aborts them immediately. Default: 2 minutes. Maximum: 15
   * minutes.
   */
  readonly outageTimeoutMs?: number | undefined
  /**
   * The age at which a load balancer or proxy closes connections, in milliseconds, from 1 second
   * to 7 days. The listener replaces each tunnel at 40 to 65% of this age. Default: 0 (never).
   */
  readonly maxAgeMs?: number | undefined
  /**
   * The interval between pings on a tunnel without requests or connections, in milliseconds, from
   * 5 seconds (the default) to 1 hour. Raise it to save data on metered links.
   */
  readonly keepAliveMs?: number | undefined
  /**
   * Exponential backoff between connection attempts: doubles from `minMs` up to `maxMs`. Without
   * this option, a listener that a node keeps refusing backs off to minutes.
   */
  readonly backoff?:
    | { readonly minMs?: number | undefined; readonly maxMs?: number | undefined }
    | undefined
  /**
   * When `listen` resolves: as soon as one node has registered the endpoint (`node`, the default),
   * or once all `tunnels` are open (`cluster`). A node with a tunnel serves the endpoint
   * immediately. Other nodes learn about it through gossip, usually within 50 ms, and respond 502
   * until then.
   */
  readonly ready?: 'node' | 'cluster' | undefined
  /**
   * How long `listen` keeps retrying before it rejects with the last error, in milliseconds.
   * Default: no limit.
   */
  readonly startTimeoutMs?: number | undefined
  /**
   * Called whenever the listener's state changes, including the first 'connected'. `reason`
   * explains why it is reconnecting or has closed.
   */
  readonly onStatus?: ((status: ListenerStatus, reason?: PikoError) => void) | undefined
  /** This application's name in the nodes' logs. Default: the host name. */
  readonly name?: string | undefined
  /**
   * Up to 16 custom domains for the endpoint: `app.customer.com`, or `*.customer.com` for all
   * direct subdomains. The token must allow them (`piko.hosts`), or `listen` rejects.
   */
  readonly hosts?: readonly string[] | undefined
  /**
   * Enables TLS passthrough: the application holds the endpoint's certificate and terminates TLS,
   * and the nodes forward connections without decrypting them. Pass an `https.Server` to
   * `listener.serve`, or a TLS port to `forwardTo`. The nodes must enable `proxy.tls.passthrough`.
   * Default: false.
   */
  readonly servesTls?: boolean | undefined
  /**
   * Whether clients send HTTP requests to the endpoint's host name. Set it to false for other
   * protocols, such as SSH, so that nodes with `tls.acme` do not obtain a certificate for that
   * name. Default: true. If set to true explicitly, nodes with `proxy.forwarded: strict` also
   * refuse raw TCP connections, which could carry forged identity headers.
   */
  readonly servesHttp?: boolean | undefined
  /** Up to 16 labels that describe this listener in the nodes' logs: `{ region: 'eu' }`. */
  readonly labels?: Readonly<Record<string, string>> | undefined
  /**
   * Session affinity, for when several listeners serve the endpoint. Requests are routed to the
   * same listener based on:
   *
   * - `client`: client IP
   * - `header:<name>`: the value of a header
   * - `cookie:<name>`: browser, using a cookie that Piko sets
   * - `mcp`: Model Context Protocol session
   *
   * Affinity rules on the nodes take precedence. Default: `none`.
   */
  readonly affinity?: Affinity | undefined
  /**
   * Load-balancing weight, from 0 to 100, relative to the endpoint's other listeners. A listener
   * with weight 0 gets requests only if no other listener is available. Default: 100.
   */
  readonly weight?: number | undefined
  /**
   * Failover priority, from 1 to 100. Listeners with a higher number get requests only while all
   * listeners with a lower number are unreachable. Default: 1.
   */
  readonly priority?: number | undefined
  /**
   * Whether a connection stays writable after the client has half-closed it, as in
   * `net.createServer`. Default: false.
   */
  readonly allowHalfOpen?: boolean | undefined
}

/** A session affinity mode. See `ListenOptions.affinity`. */
export type Affinity = 'none' | 'client' | 'mcp' | `header:${string}` | `cookie:${string}`

/** Options for `dial`. */
export interface DialOptions extends ConnectOptions {
  /**
   * The host and port to connect to, such as `10.0.0.7:5432`, if `piko agent network` serves the
   * endpoint. If the agent or the token does not allow the target, the dial fails with the code
   * `rejected` and status 403.
   */
  readonly target?: string | undefined
  /**
   * Whether the connection resumes on a new path when a node, load balancer or IP address changes.
   * Default: true.
   */
  readonly resume?: boolean | undefined
  /** Whether the connection stays writable after the peer has half-closed it. Default: false. */
  readonly allowHalfOpen?: boolean | undefined
}
