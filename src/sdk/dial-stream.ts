import { HALF_CLOSE_FIELD, TARGET_FIELD } from '../protocol/header-fields.ts'
import { parseTarget, TARGET_FORMS } from '../protocol/target.ts'
import { formatHostPort, type HostPort } from '../std/host-port.ts'
import { WebSocketStream } from '../websocket/tcp-stream.ts'
import { connect } from './connect/connect.ts'
import type { ConnectTarget } from './connect/connect.ts'
import { PikoError } from './connect/piko-error.ts'
import { dialUrl } from './connect/piko-url.ts'

/** The destination of a dial, and the settings for connecting to Piko. */
export interface DialPlan extends ConnectTarget {
  /** URL of the server's proxy port, such as `http://localhost:8000`. Its path is preserved. */
  readonly url: string
  readonly endpointId: string
  /** The host and port to connect to, if the endpoint is a network. */
  readonly target?: HostPort | undefined
}

/**
 * Opens a TCP connection to an endpoint, for `dial` and `piko forward`. Each direction closes
 * independently if the server supports half-close, which the Go Piko does not. Rejects with a
 * PikoError.
 */
export async function dialStream(
  { url, endpointId, target, ...way }: DialPlan,
  signal: AbortSignal,
): Promise<WebSocketStream> {
  let halfCloses = false
  let answeredTarget: unknown
  const asked = target && formatHostPort(target)
  const transport = await connect(dialUrl(url, endpointId), way, {
    signal,
    fields: { [HALF_CLOSE_FIELD]: 'true', ...(asked !== undefined && { [TARGET_FIELD]: asked }) },
    answered: (fields) => {
      halfCloses = fields[HALF_CLOSE_FIELD] === 'true'
      answeredTarget = fields[TARGET_FIELD]
    },
  })
  if (answeredTarget === asked) return new WebSocketStream(transport, { halfCloses })
  transport.destroy()
  throw new PikoError('rejected', 'the node has ignored the target: upgrade it')
}

/** Parses the `target` option. Throws a PikoError if it is malformed. */
export function readTarget(option: string | undefined): HostPort | undefined {
  if (option === undefined) return undefined
  const target = parseTarget(option)
  if (target === undefined) throw new PikoError('invalid-option', `target: use ${TARGET_FORMS}`)
  return target
}
