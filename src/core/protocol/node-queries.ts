import { isStringArray, shapeValidator } from '#std/shape.ts'

/**
 * Read-only JSON routes of the upstream port, for clients that have no access to the admin port.
 *
 *     GET /piko/v1/login                        no token                   LoginInfo
 *     GET /piko/v1/account                      a listener's token         AccountInfo
 *     GET /piko/v1/upstream/:endpoint/status    `listen` on the endpoint   EndpointStatus
 */
export const LOGIN_PATH = '/piko/v1/login'
export const ACCOUNT_PATH = '/piko/v1/account'
/** Captures the percent-encoded endpoint id, which therefore has no slash. */
export const ENDPOINT_STATUS_ROUTE = /^\/piko\/v1\/upstream\/([^/]+)\/status$/

export const QUERY_RESPONSE_BYTES_MAX = 65_536
export const LISTED_SHARES_MAX = 100

export interface OidcClientInfo {
  readonly issuer: string
  readonly client_id: string
  /** Not confidential: some providers require a secret even of public clients. */
  readonly client_secret?: string | undefined
  /** The port of the loopback redirect URI, if the provider requires a fixed one. */
  readonly callback_port?: number | undefined
  readonly scopes: readonly string[]
  readonly audience: string
}

export interface LoginInfo {
  /** The URL that `piko forward` dials, if the node knows it. */
  readonly proxy_url?: string | undefined
  /** The port that the proxy is bound to. Sent only without `proxy_url`. */
  readonly proxy_port?: number | undefined
  /** Whether `proxy_port` uses TLS. */
  readonly proxy_tls?: boolean | undefined
  readonly oidc?: OidcClientInfo | undefined
}

export interface AccountInfo {
  readonly subject?: string | undefined
  /** Whether the upstream port verified a token. EndpointStatus describes the proxy port. */
  readonly authentication: boolean
  /** Whether `sharing.enabled` is set. Always false for a tenant. */
  readonly sharing: boolean
  readonly public_prefix?: string | undefined
  readonly private_prefix?: string | undefined
  /** The IDs of the account's online endpoints, sorted. */
  readonly shares?: readonly string[] | undefined
  /** How many there are, including those beyond `LISTED_SHARES_MAX`. */
  readonly shares_total?: number | undefined
}

const ACCESS_LEVELS = ['public', 'restricted', 'mixed', 'blocked'] as const
const CERTIFICATE_STATES = ['ready', 'pending', 'failed', 'none'] as const

export interface EndpointStatus {
  readonly url?: string | undefined
  /**
   * What a caller without credentials gets. `mixed`: some paths, addresses or TCP ports admit the
   * caller. `restricted`: none does. `blocked`: credentials do not help either.
   */
  readonly access: (typeof ACCESS_LEVELS)[number]
  readonly access_description: string
  /** The endpoint's tunnels in the cluster. One listener can have several. */
  readonly listeners: number
  /** True if the endpoint is online and serves only raw TCP, so that `url` does not work. */
  readonly tcp_only?: boolean | undefined
  /** The node's Unix time. */
  readonly time_ms?: number | undefined
  /** Only with `?claimed` or `?listener`: whether another listener has taken over the endpoint. */
  readonly replaced?: boolean | undefined
  /** The certificate for `url`. `none` if there is no URL, or the node does not terminate TLS. */
  readonly certificate: (typeof CERTIFICATE_STATES)[number]
  /** Why the node has not ordered the certificate. Only set if `certificate` is `failed`. */
  readonly certificate_reason?: string | undefined
}

export function isNodeQueryPath(target: string): boolean {
  const [path = ''] = target.split('?')
  return path === LOGIN_PATH || path === ACCOUNT_PATH || ENDPOINT_STATUS_ROUTE.test(path)
}

const loginShape = shapeValidator({
  proxy_url: 'text?',
  proxy_port: 'integer?',
  proxy_tls: 'boolean?',
  oidc: 'object?',
})
const oidcShape = shapeValidator({
  issuer: 'text',
  client_id: 'text',
  client_secret: 'text?',
  callback_port: 'integer?',
  scopes: 'list',
  audience: 'text',
})
const statusShape = shapeValidator({
  url: 'text?',
  access: 'text',
  access_description: 'text',
  listeners: 'integer',
  tcp_only: 'boolean?',
  time_ms: 'integer?',
  replaced: 'boolean?',
  certificate: 'text',
  certificate_reason: 'text?',
})

export function parseLoginInfo(json: unknown): LoginInfo | undefined {
  const info = loginShape(json)
  const isValid = info?.oidc === undefined || isStringArray(oidcShape(info.oidc)?.scopes)
  return isValid ? (info as LoginInfo | undefined) : undefined
}

const accountShape = shapeValidator({
  subject: 'text?',
  authentication: 'boolean',
  sharing: 'boolean',
  public_prefix: 'text?',
  private_prefix: 'text?',
  shares: 'list?',
  shares_total: 'integer?',
})

export function parseAccountInfo(json: unknown): AccountInfo | undefined {
  const info = accountShape(json)
  return isStringArray(info?.shares ?? []) ? (info as AccountInfo | undefined) : undefined
}

export function parseEndpointStatus(json: unknown): EndpointStatus | undefined {
  const status = statusShape(json)
  const access = ACCESS_LEVELS.find((level) => level === status?.access)
  const certificate = CERTIFICATE_STATES.find((state) => state === status?.certificate)
  return status && access && certificate && { ...status, access, certificate }
}
