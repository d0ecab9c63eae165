import type { IncomingMessage } from 'node:http'
import type { Connection } from './connection.ts'

/** Facts about a request that its method, target and body do not contain. */
export interface RequestFacts {
  /**
   * The endpoint that the client named; undefined for requests that did not arrive through Piko.
   */
  readonly endpoint: string | undefined
  /**
   * The request's `X-Request-Id`, from the client or a proxy, else the id of its connection, which
   * carries no other request.
   */
  readonly requestId: string | undefined
  /**
   * The address that connected to the Piko node: the client, or the load balancer in front of the
   * node. The node itself adds it, so clients cannot forge it.
   */
  readonly peerAddress: string | undefined
  /** All of `X-Forwarded-For`. The addresses before `peerAddress` may be forged. */
  readonly forwardedFor: readonly string[]
}

/** Describes the origin of a request, as far as Piko knows it. */
export function describeRequest(request: IncomingMessage): RequestFacts {
  const { socket, headers } = request
  const own = isConnection(socket) ? socket : undefined
  const forwardedFor = textOf(headers['x-forwarded-for'])
    .split(',')
    .map((address) => address.trim())
    .filter((address) => address !== '')
  return {
    endpoint: own?.endpoint,
    requestId: textOf(headers['x-request-id']) || own?.id,
    peerAddress: forwardedFor.at(-1) ?? socket.remoteAddress,
    forwardedFor,
  }
}

/** By its properties: a program may have loaded the SDK as an ES module and as CommonJS. */
function isConnection(socket: object): socket is Connection {
  return 'endpoint' in socket && 'id' in socket
}

function textOf(value: string | readonly string[] | undefined): string {
  return typeof value === 'string' ? value : (value?.join(',') ?? '')
}
