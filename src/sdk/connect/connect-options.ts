import type { ClientTlsOptions } from '../../net/tls/client-tls.ts'
import type { PikoError } from './piko-error.ts'

/**
 * Receives the SDK's log. `console`, pino and winston are such loggers; so is any object whose
 * methods take a message and, after it, an object with fields.
 */
export interface ClientLogger {
  debug(message: string, fields?: Readonly<Record<string, unknown>>): void
  info(message: string, fields?: Readonly<Record<string, unknown>>): void
  warn(message: string, fields?: Readonly<Record<string, unknown>>): void
  error(message: string, fields?: Readonly<Record<string, unknown>>): void
}

/**
 * A token, or a function that returns one. The function is called before every attempt to connect,
 * and repeatedly in the second half of the life of a listener's token, until it returns a new one.
 */
export type TokenSource = string | (() => string | Promise<string>)

/** The token function of an enrolled program. Give the same one to all its listeners. */
export interface Enrollment {
  /** Resolves with a valid token, and enrolls first if need be. Rejects with a PikoError. */
  (): Promise<string>
  /** Works like the function, but rejects instead of falling back on an old token. */
  readonly renewed?: () => Promise<string>
  /** Listeners report a refusal here. Returns whether the next token may be accepted. */
  readonly refused: (reason: PikoError) => boolean
}

/**
 * A string or a `URL`; other values are refused with the code `invalid-option`. Programs both set
 * such an option to a `URL` and read it as a string, and no narrower type allows both.
 */
// oxlint-disable-next-line typescript/no-explicit-any -- the comment above gives the reason
export type UrlOption = any

/** Options of listeners and dials. */
export interface ConnectOptions {
  /**
   * A port of a Piko node, or of the load balancer in front of the nodes: the upstream port for
   * listeners, the proxy port for dials. http, https, ws or wss; its path is kept. Default: the
   * environment variable PIKO_URL, else `http://localhost:8001` for listeners and
   * `http://localhost:8000` for dials.
   */
  readonly url?: UrlOption
  /** Sent as `Authorization: Bearer`. Default: the environment variable PIKO_TOKEN. */
  readonly token?: TokenSource | undefined
  /** The tenant of the endpoint, if the nodes have tenants. */
  readonly tenantId?: string | undefined
  /**
   * Certificates for https and wss: the trusted authorities, and the program's own certificate.
   * Default: the authorities that Node and the system trust.
   */
  readonly tls?: ClientTlsOptions | undefined
  /**
   * An HTTP proxy that connects to Piko by CONNECT: `http://user:password@proxy:3128`, or https.
   * Default: the environment variables HTTPS_PROXY, HTTP_PROXY or ALL_PROXY. false turns proxies
   * off. Hosts in NO_PROXY are reached directly.
   */
  readonly proxyUrl?: UrlOption
  /** Limit for one attempt to connect, in milliseconds. Default: 30,000. Infinity: no limit. */
  readonly connectTimeoutMs?: number | undefined
  /**
   * Aborts the call and what it opened: a pending `listen` or `dial` rejects and a dialled
   * connection fails, with the code `aborted`; an open listener closes.
   */
  readonly signal?: AbortSignal | undefined
  /** Default: no log, only warnings of the process about a listener that cannot work. */
  readonly logger?: ClientLogger | undefined
}

/** The state of a listener, for `onStatus`. */
export type ListenerStatus = 'connected' | 'reconnecting' | 'closed'

/** Options of listeners. */
export interface ListenOptions extends ConnectOptions {
  /**
   * How many tunnels to hold, each to a different node, so that the endpoint stays reachable when a
   * node fails. At most as many as the cluster has nodes. Default: 2.
   */
  readonly tunnels?: number | undefined
  /** @deprecated Use `tunnels`, which has the same effect. */
  readonly connections?: number | undefined
  /**
   * How long open connections wait for a tunnel whose node has stopped responding, in milliseconds,
   * while the listener connects again. 0 breaks them off at once. Default: 2 minutes; at most 15.
   */
  readonly outageTimeoutMs?: number | undefined
  /** Delays between attempts to connect, in milliseconds; doubled from `minMs` to `maxMs`. */
  readonly backoff?:
    | { readonly minMs?: number | undefined; readonly maxMs?: number | undefined }
    | undefined
  /**
   * When `listen` resolves: as soon as a node has registered the endpoint (`node`, the default), or
   * when all `tunnels` are open (`cluster`). A node with a tunnel serves the endpoint at once;
   * other nodes learn of it by gossip, usually within 50 ms, and respond 502 until then.
   */
  readonly ready?: 'node' | 'cluster' | undefined
  /**
   * How long `listen` retries until it rejects with the last error, in milliseconds. Default: no
   * limit.
   */
  readonly startTimeoutMs?: number | undefined
  /**
   * Called when the state of the listener changes, the first 'connected' included; `reason` says
   * why it reconnects or has closed.
   */
  readonly onStatus?: ((status: ListenerStatus, reason?: PikoError) => void) | undefined
  /** The name of this program in the logs of the nodes. Default: the name of the host. */
  readonly name?: string | undefined
  /**
   * Domains of its own for the endpoint: `app.customer.com`, or `*.customer.com` for all names
   * directly below. At most 16. The token has to permit them (`piko.hosts`); otherwise `listen`
   * rejects.
   */
  readonly hosts?: readonly string[] | undefined
  /**
   * The program has the certificate of the endpoint. Clients then reach it by TLS connections that
   * pass through the nodes, which cannot read them: `listener.serve(https.createServer({ key, cert
   * }, app))`, or `forwardTo` a port that speaks TLS. The nodes need `proxy.tls.passthrough`.
   * Default: false.
   */
  readonly servesTls?: boolean | undefined
  /**
   * Whether clients send HTTP requests to the host name of the endpoint. Set it to false for other
   * protocols, such as SSH: nodes with `tls.acme` then order no certificate for that name.
   * Default: true.
   */
  readonly servesHttp?: boolean | undefined
  /** Describe this listener in the logs of the nodes: `{ region: 'eu' }`. At most 16 labels. */
  readonly labels?: Readonly<Record<string, string>> | undefined
  /**
   * Which requests stay with this listener when several serve the endpoint: `client` (those of one
   * client address), `header:<name>` (those with the same header value), `cookie:<name>` (those
   * of one browser, by a cookie that Piko sets) or `mcp` (those of one session of the Model Context
   * Protocol). Rules of the nodes go first. Default: none.
   */
  readonly affinity?: Affinity | undefined
  /**
   * The part of the requests that this listener gets when several serve the endpoint, relative to
   * the others: 0 to 100. With 0 it gets none, unless all others are gone. Default: 100.
   */
  readonly weight?: number | undefined
  /**
   * 1 to 100. Listeners with a higher number get requests only while all with a lower one are out
   * of reach. Default: 1.
   */
  readonly priority?: number | undefined
  /**
   * Whether the program can still write to a connection after the client has ended its direction,
   * as in `net.createServer`. Default: false.
   */
  readonly allowHalfOpen?: boolean | undefined
}

/** How requests that belong together reach the same listener. */
export type Affinity = 'none' | 'client' | 'mcp' | `header:${string}` | `cookie:${string}`

/** Options of dials. */
export interface DialOptions extends ConnectOptions {
  /**
   * The host and port to connect to, such as `10.0.0.7:5432`, if the endpoint is that of
   * `piko agent network`. One that the agent or the token does not allow is `rejected`, with 403.
   */
  readonly target?: string | undefined
  /** As in `ListenOptions`, for this connection. Default: false. */
  readonly allowHalfOpen?: boolean | undefined
}
