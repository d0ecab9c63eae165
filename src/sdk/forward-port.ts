import { onAbort } from './connect/abort-hooks.ts'
import type { DialOptions } from './connect/connect-options.ts'
import { toConnectTarget } from './connect/connect-target.ts'
import { parseTargetOption } from './dial-stream.ts'
import { ForwardedPort } from './forwarded-port.ts'
import { PikoError } from './connect/piko-error.ts'
import { wrapUserLogger } from './user-logger.ts'

const DEFAULT_URL = 'http://localhost:8000'

/** Options for `forwardPort`. */
export interface ForwardPortOptions extends Omit<DialOptions, 'allowHalfOpen'> {
  /** The local port to listen on. Default: 0, which picks a free port. */
  readonly port?: number | undefined
  /** The local address to listen on. Default: 127.0.0.1, which other machines cannot reach. */
  readonly host?: string | undefined
}

/** An open local port that forwards connections to an endpoint. */
export interface LocalPort extends AsyncDisposable {
  readonly host: string
  readonly port: number
  /** Closes the port and aborts its connections. */
  close(): Promise<void>
}

/**
 * Opens a local port that forwards to a TCP endpoint, for client libraries that open their own
 * sockets. Each connection to the port is dialled through Piko. The dial waits for a node that
 * restarts. If it fails, the connection is reset and the reason is logged.
 *
 *     const { host, port } = await forwardPort('my-redis')
 *     const redis = createClient({ socket: { host, port } })
 */
export async function forwardPort(
  endpoint: string,
  options: ForwardPortOptions = {},
): Promise<LocalPort> {
  const { host = '127.0.0.1', port = 0, signal } = options
  const plan = {
    ...toConnectTarget(endpoint, options, DEFAULT_URL),
    target: parseTargetOption(options.target),
    resume: options.resume,
  }
  const forwardedPort = new ForwardedPort({
    address: { host, port },
    destination: plan,
    route: () => ({ plan }),
    logger: wrapUserLogger(options.logger),
  })
  const boundAddress = await forwardedPort.listen().catch((cause: unknown) => {
    throw new PikoError('port-unavailable', undefined, { cause })
  })
  const removeAbortHook = onAbort(signal, () => void forwardedPort.close())
  const close = async (): Promise<void> => {
    removeAbortHook()
    await forwardedPort.close()
  }
  return { host, port: boundAddress.port, close, [Symbol.asyncDispose]: close }
}
