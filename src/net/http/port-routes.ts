import { PORT_FIELD } from '../../protocol/header-fields.ts'
import type { LocalReply } from './local-reply.ts'

/** The ports of a node. */
export type PortName = 'proxy' | 'upstream' | 'admin' | 'gossip'

const LISTENER_ROUTES = /^\/(?:piko\/v1\/upstream|pico\/v1\/listener)\//
const ENROLLMENT_ROUTE = /^\/piko\/v1\/enroll(?:$|\?)/

export const INSTALL_SCRIPT_PATH = '/piko/v1/install.sh'
export const DOWNLOAD_PATH = '/piko/v1/download/'

/** The routes that exist on one port only, with the programs that use them. */
const ROUTES: readonly (readonly [route: RegExp, port: PortName, users: string])[] = [
  [LISTENER_ROUTES, 'upstream', 'agents and SDK listeners use'],
  [ENROLLMENT_ROUTE, 'upstream', 'agents enroll at'],
  [/^\/_piko\/v1\/tcp\//, 'proxy', 'piko forward and SDK clients use'],
  [/^\/(?:status\/|api\/v1\/|(?:health|ready|metrics)$)/, 'admin', 'operators use'],
]

const DEFAULT_PORTS = { proxy: 8000, upstream: 8001, admin: 8002, gossip: 8003 } as const

/**
 * The response to a request that was sent to the wrong port of a node: it names both ports, so that
 * the user knows which URL to correct. Undefined when the path does not belong to another port.
 */
export function wrongPortResponse(port: PortName, path: string): LocalReply | undefined {
  const [, right, users] = ROUTES.find(([route]) => route.test(path)) ?? []
  if (right === undefined || right === port) return undefined
  const error = `this is the ${port} port; ${users} the ${portWithDefault(right)}`
  return { status: 404, error, kind: 'request' }
}

/** Whether the path is one at which listeners register, or get their tokens. */
export function isListenerPath(path: string): boolean {
  return LISTENER_ROUTES.test(path) || isEnrollmentPath(path)
}

/** Whether the path is one at which nodes hand out the program. */
export function isDownloadPath(path: string): boolean {
  return path.startsWith(DOWNLOAD_PATH) || path.split('?')[0] === INSTALL_SCRIPT_PATH
}

export function isEnrollmentPath(path: string): boolean {
  return ENROLLMENT_ROUTE.test(path)
}

/**
 * A refusal of the proxy port that names the port. Services may have any path, so the proxy port
 * cannot respond with `wrongPortResponse`.
 */
export function ofProxyPort(refusal: LocalReply): LocalReply {
  return { ...refusal, fields: { ...refusal.fields, [PORT_FIELD]: 'proxy' } }
}

/** `upstream port (8001 by default)` */
export function portWithDefault(port: PortName): string {
  return `${port} port (${DEFAULT_PORTS[port]} by default)`
}

/** The response of the gossip port to HTTP. */
export const GOSSIP_PORT_RESPONSE: LocalReply = {
  status: 404,
  error: 'this is the gossip port; only nodes connect to it',
  kind: 'request',
}

/** Errors that only the proxy port of a node responds with, here and in the Go Piko. */
const PROXY_ERRORS: ReadonlySet<string> = new Set([
  'missing endpoint id',
  'no available upstreams',
  'ambiguous endpoint',
])

/** The port of a node that responded with this error; undefined when the error does not tell. */
export function portOfError({
  error,
  isFromProxyPort = false,
}: {
  readonly error: string | undefined
  readonly isFromProxyPort?: boolean
}): PortName | undefined {
  const named = /^this is the (proxy|upstream|admin|gossip) port;/.exec(error ?? '')?.[1]
  if (named !== undefined) return named as PortName
  return isFromProxyPort || PROXY_ERRORS.has(error ?? '') ? 'proxy' : undefined
}
