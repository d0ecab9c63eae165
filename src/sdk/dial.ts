import { describeError, errorCode } from '#std/errors.ts'
import { ResumableStream } from '#core/resume/resumable-stream.ts'
import type { Stream } from '#core/yamux/stream.ts'
import { onAbort } from './connect/abort-hooks.ts'
import type { DialOptions } from './connect/connect-options.ts'
import { createAbortError, toConnectTarget } from './connect/connect-target.ts'
import { dialStream, parseTargetOption } from './dial-stream.ts'
import { redactUrl } from './connect/piko-url.ts'
import { wrapUserLogger } from './user-logger.ts'
import { StreamDuplex } from './stream-duplex.ts'
import { PikoError } from './connect/piko-error.ts'

const DEFAULT_URL = 'http://localhost:8000'

/**
 * Opens a TCP connection to `endpoint`, much like `net.connect` does to a host. With
 * `allowHalfOpen`, each direction closes independently, except through a Go Piko server, which
 * closes both together. Rejects with a PikoError, for example `unauthorized`, or `no-upstream` if
 * the endpoint has no upstream.
 *
 *     const connection = await dial('my-redis', { url: 'https://piko.example.com:8000' })
 *     connection.write('PING\r\n')
 */
export async function dial(
  endpoint: string,
  options: DialOptions = {},
): Promise<DialledConnection> {
  const { signal, allowHalfOpen } = options
  const logger = wrapUserLogger(options.logger)
  const streamOptions = {
    ...toConnectTarget(endpoint, options, DEFAULT_URL),
    target: parseTargetOption(options.target),
    resume: options.resume,
    logger,
  }
  const logFields = { 'endpoint-id': endpoint, url: redactUrl(streamOptions.url) }
  const dialController = new AbortController()
  const removeAbortHook = onAbort(signal, () => dialController.abort())
  try {
    const stream = await dialStream(streamOptions, dialController.signal)
    logger?.debug('dialled', logFields)
    const connection = new DialledConnection(stream, allowHalfOpen)
    connection.once(
      'close',
      onAbort(signal, () => void connection.destroy(createAbortError(signal))),
    )
    return connection
  } catch (caughtError) {
    const error = signal?.aborted === true ? createAbortError(signal) : caughtError
    const failure = { reason: describeError(error), code: errorCode(error) }
    logger?.debug('failed to dial', { ...logFields, ...failure })
    throw error
  } finally {
    removeAbortHook()
  }
}

/**
 * A connection to an endpoint. It is a `Duplex` with the `net.Socket` methods that client libraries
 * commonly call.
 */
export class DialledConnection extends StreamDuplex {
  /** @internal */
  constructor(stream: Stream, allowHalfOpen: boolean | undefined) {
    super(stream, { allowHalfOpen })
  }

  /** Delays 'close' until the agent has acknowledged all data, so the process may then exit. */
  override _destroy(error: Error | null, callback: (error?: Error | null) => void): void {
    const { stream } = this
    super._destroy(error, () => {
      if (error !== null || !(stream instanceof ResumableStream) || stream.isComplete)
        callback(error)
      else
        stream.onClosed = (cause) =>
          callback(
            errorCode(cause) === 'not-resumed'
              ? new PikoError('connection-lost', undefined, { cause })
              : null,
          )
    })
  }

  /**
   * Emits 'connect', for compatibility with database clients that wait for this event. Does nothing
   * else, because the connection is already open.
   */
  connect(): this {
    process.nextTick(() => this.emit('connect'))
    return this
  }
}
