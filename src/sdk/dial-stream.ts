import { HALF_CLOSE_HEADER, TARGET_HEADER } from '../protocol/piko-headers.ts'
import { parseTarget, TARGET_FORMAT_HINT } from '../protocol/target.ts'
import { formatHostPort, type HostPort } from '../std/host-port.ts'
import { WebSocketStream } from '../websocket/tcp-stream.ts'
import { connect } from './connect/connect.ts'
import type { ConnectTarget } from './connect/connect.ts'
import { PikoError } from './connect/piko-error.ts'
import { buildDialUrl } from './connect/piko-url.ts'

/** The destination of a dial, and the settings for connecting to Piko. */
export interface DialStreamOptions extends ConnectTarget {
  /** URL of the server's proxy port, such as `http://localhost:8000`. Its path is preserved. */
  readonly url: string
  readonly endpointId: string
  /** The host and port to connect to, if `piko agent network` serves the endpoint. */
  readonly target?: HostPort | undefined
}

/**
 * Opens a TCP connection to an endpoint, for `dial` and `piko forward`. Each direction closes
 * independently if the server supports half-close, which the Go Piko does not. Rejects with a
 * PikoError.
 */
export async function dialStream(
  { url, endpointId, target, ...connectOptions }: DialStreamOptions,
  signal: AbortSignal,
): Promise<WebSocketStream> {
  let supportsHalfClose = false
  let echoedTarget: unknown
  const requestedTarget = target && formatHostPort(target)
  const transport = await connect(buildDialUrl(url, endpointId), connectOptions, {
    signal,
    headers: {
      [HALF_CLOSE_HEADER]: 'true',
      ...(requestedTarget !== undefined && { [TARGET_HEADER]: requestedTarget }),
    },
    onUpgrade: (headers) => {
      supportsHalfClose = headers[HALF_CLOSE_HEADER] === 'true'
      echoedTarget = headers[TARGET_HEADER]
    },
  })
  if (echoedTarget === requestedTarget) return new WebSocketStream(transport, { supportsHalfClose })
  transport.destroy()
  throw new PikoError('rejected', 'the node does not support the target option: upgrade the node')
}

/** Parses the `target` option. Throws a PikoError if it is malformed. */
export function parseTargetOption(option: string | undefined): HostPort | undefined {
  if (option === undefined) return undefined
  const target = parseTarget(option)
  if (target === undefined)
    throw new PikoError('invalid-option', `target: must be ${TARGET_FORMAT_HINT}`)
  return target
}
