import type { IncomingHttpHeaders } from 'node:http'
import { HALF_CLOSE_HEADER, RESUME_HEADER, TARGET_HEADER } from '#core/protocol/piko-headers.ts'
import { parseTarget, TARGET_FORMAT_HINT } from '#core/protocol/target.ts'
import type { ResumableStream } from '#core/resume/resumable-stream.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { WebSocketStream } from '#io/websocket/tcp-stream.ts'
import { connect } from './connect/connect.ts'
import { PikoError } from './connect/piko-error.ts'
import { buildDialUrl } from './connect/piko-url.ts'
import { createResumableDial, type ResumableDialOptions } from './resumable-dial.ts'

/** The destination of a dial, and the settings for connecting to Piko. */
export interface DialStreamOptions extends Omit<ResumableDialOptions, 'headers'> {
  /** The host and port to connect to, if `piko agent network` serves the endpoint. */
  readonly target?: HostPort | undefined
  /** Whether to offer resumption. Default: true. */
  readonly resume?: boolean | undefined
}

/**
 * Opens a TCP connection to an endpoint, for `dial` and `piko forward`. Each direction closes
 * independently if the server supports half-close, which the Go Piko does not. Attach a handler
 * in the same event-loop iteration. Rejects with a PikoError.
 */
export async function dialStream(
  options: DialStreamOptions,
  signal: AbortSignal,
  onRejected: (headers: IncomingHttpHeaders) => void = () => {},
): Promise<WebSocketStream | ResumableStream> {
  let responseHeaders: IncomingHttpHeaders = {}
  const requestedTarget = options.target && formatHostPort(options.target)
  const headers = {
    [HALF_CLOSE_HEADER]: 'true',
    ...(options.resume !== false && { [RESUME_HEADER]: 'true' }),
    ...(requestedTarget !== undefined && { [TARGET_HEADER]: requestedTarget }),
  }
  const url = buildDialUrl(options.url, options.endpointId)
  const transport = await (options.connect ?? connect)(url, options, {
    signal,
    headers,
    onRejected,
    onUpgrade: (received) => (responseHeaders = received),
  })
  if (responseHeaders[TARGET_HEADER] !== requestedTarget) {
    transport.destroy()
    throw new PikoError('rejected', 'the node does not support the target option: upgrade the node')
  }
  if (responseHeaders[RESUME_HEADER] === 'true')
    return createResumableDial(transport, { ...options, headers })
  const supportsHalfClose = responseHeaders[HALF_CLOSE_HEADER] === 'true'
  return new WebSocketStream(transport, { supportsHalfClose })
}

/** Parses the `target` option. Throws a PikoError if it is malformed. */
export function parseTargetOption(option: string | undefined): HostPort | undefined {
  if (option === undefined) return undefined
  const target = parseTarget(option)
  if (target === undefined)
    throw new PikoError('invalid-option', `target: must be ${TARGET_FORMAT_HINT}`)
  return target
}
