import type { IncomingMessage } from 'node:http'
import type { Connection } from './connection.ts'

/** Request metadata: the endpoint, the request ID and the client's address. */
export interface RequestFacts {
  /**
   * The endpoint that the client requested, or undefined if the request did not come through Piko.
   */
  readonly endpoint: string | undefined
  /**
   * The request's `X-Request-Id` header, as set by the client or a proxy. Falls back to the
   * connection's ID, since each connection carries one request.
   */
  readonly requestId: string | undefined
  /**
   * The IP address that connected to the Piko node: the client, or the load balancer in front of
   * the node. The node adds it, so clients cannot forge it.
   */
  readonly peerAddress: string | undefined
  /** All addresses in `X-Forwarded-For`. Those before `peerAddress` may be forged. */
  readonly forwardedFor: readonly string[]
}

/** Returns the metadata of a `node:http` request: its endpoint, request ID and client address. */
export function describeRequest(request: IncomingMessage): RequestFacts {
  const { socket, headers } = request
  const connection = isConnection(socket) ? socket : undefined
  const forwardedFor = joinHeaderValues(headers['x-forwarded-for'])
    .split(',')
    .map((address) => address.trim())
    .filter((address) => address !== '')
  return {
    endpoint: connection?.endpoint,
    requestId: joinHeaderValues(headers['x-request-id']) || connection?.id,
    peerAddress: forwardedFor.at(-1) ?? socket.remoteAddress,
    forwardedFor,
  }
}

/**
 * Duck-types a Connection. `instanceof` would fail if the SDK is loaded both as an ES module and as
 * CommonJS.
 */
function isConnection(socket: object): socket is Connection {
  return 'endpoint' in socket && 'id' in socket
}

function joinHeaderValues(value: string | readonly string[] | undefined): string {
  return typeof value === 'string' ? value : (value?.join(',') ?? '')
}
