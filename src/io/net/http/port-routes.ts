import type { ServerError, ServerErrorCode } from '#core/protocol/error-strings.ts'
import { isNodeQueryPath } from '#core/protocol/node-queries.ts'
import { PORT_HEADER } from '#core/protocol/piko-headers.ts'
import type { LocalReply } from './local-reply.ts'

/** The ports of a node. */
export type PortName = 'proxy' | 'upstream' | 'admin' | 'gossip'

const LISTENER_ROUTES = /^\/(?:piko\/v1\/upstream|pico\/v1\/listener)\//
const ENROLLMENT_ROUTE = /^\/piko\/v1\/enroll(?:$|\?)/

export const INSTALL_SCRIPT_PATH = '/piko/v1/install.sh'
export const DOWNLOAD_PATH = '/piko/v1/download/'

/** Routes that exist on only one port, and who uses them (for the error message). */
const ROUTES: readonly (readonly [route: RegExp, port: PortName, users: string])[] = [
  [LISTENER_ROUTES, 'upstream', 'agents and SDK listeners use'],
  [ENROLLMENT_ROUTE, 'upstream', 'agents enroll at'],
  [/^\/_piko\/v1\/tcp\//, 'proxy', 'piko forward and SDK clients use'],
  [/^\/(?:status\/|api\/v1\/|(?:health|ready|metrics)$)/, 'admin', 'operators use'],
]

const DEFAULT_PORTS = { proxy: 8000, upstream: 8001, admin: 8002, gossip: 8003 } as const

/**
 * Returns a 404 for a request sent to the wrong port of a node. The message names both ports, so
 * the user knows which URL to fix. Returns undefined if the path does not belong to another port.
 */
export function wrongPortResponse(port: PortName, path: string): LocalReply | undefined {
  const [, correctPort, intendedClients] = ROUTES.find(([route]) => route.test(path)) ?? []
  if (correctPort === undefined || correctPort === port) return undefined
  const error = `this is the ${port} port; ${intendedClients} the ${describePort(correctPort)}`
  return { status: 404, error, kind: 'request' }
}

/** Whether the path is used for listener registration, enrollment or a node query. */
export function isListenerPath(path: string): boolean {
  return LISTENER_ROUTES.test(path) || isEnrollmentPath(path) || isNodeQueryPath(path)
}

/** Whether the path serves a Piko download or the install script. */
export function isDownloadPath(path: string): boolean {
  return path.startsWith(DOWNLOAD_PATH) || path.split('?')[0] === INSTALL_SCRIPT_PATH
}

export function isEnrollmentPath(path: string): boolean {
  return ENROLLMENT_ROUTE.test(path)
}

/**
 * Tags an error response with a header that identifies the proxy port. That port cannot use
 * `wrongPortResponse`, because any path may belong to a service.
 */
export function withProxyPortHeader(reply: LocalReply): LocalReply {
  return { ...reply, headers: { ...reply.headers, [PORT_HEADER]: 'proxy' } }
}

/** Describes a port, for example `upstream port (8001 by default)`. */
export function describePort(port: PortName): string {
  return `${port} port (${DEFAULT_PORTS[port]} by default)`
}

/** The gossip port's response to an HTTP request. */
export const GOSSIP_PORT_RESPONSE: LocalReply = {
  status: 404,
  error: 'this is the gossip port; only nodes connect to it',
  kind: 'request',
}

/** Errors that only a node's proxy port returns, in both this implementation and the Go Piko. */
const PROXY_ERRORS: ReadonlySet<ServerErrorCode | undefined> = new Set([
  'missing-endpoint',
  'no-upstream',
  'ambiguous-endpoint',
])

/**
 * Infers which port of a node returned an error. Returns undefined if that cannot be determined.
 */
export function inferPortFromError({
  error,
  isFromProxyPort = false,
}: {
  readonly error: ServerError | undefined
  readonly isFromProxyPort?: boolean
}): PortName | undefined {
  if (error?.code === 'wrong-port') return error.subject as PortName | undefined
  return isFromProxyPort || PROXY_ERRORS.has(error?.code) ? 'proxy' : undefined
}
