import type { Socket } from 'node:net'
import { toError } from '#std/errors.ts'
import { dial } from './dial.ts'
import { resolveEndpoint } from './endpoint-name.ts'
import type { HttpDialOptions } from './endpoint-name.ts'
import { PikoError } from './connect/piko-error.ts'

/** A connector function, which undici uses to open connections. */
export type EndpointConnector = (
  target: { readonly hostname: string; readonly protocol: string },
  connected: (...outcome: [null, Socket] | [Error, null]) => void,
) => void

/**
 * Returns a connector that lets undici's `fetch` reach endpoints through Piko. `pipelining: 0` is
 * required. Without it, undici reuses a connection that the agent closes after the first response.
 *
 *     const dispatcher = new Agent({ connect: endpointConnector({ url }), pipelining: 0 })
 *     await fetch('http://my-endpoint/path', { dispatcher })
 */
export function endpointConnector(options: HttpDialOptions = {}): EndpointConnector {
  return ({ hostname, protocol }, connected) => {
    if (protocol !== 'http:') {
      connected(new PikoError('invalid-option', `${protocol} is not supported; use http:`), null)
      return
    }
    dial(resolveEndpoint(hostname, options), options).then(
      // undici accepts any Duplex, although its types require a Socket.
      (socket) => connected(null, socket as unknown as Socket),
      (error: unknown) => connected(toError(error), null),
    )
  }
}
