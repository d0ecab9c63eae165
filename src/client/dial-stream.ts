import { HALF_CLOSE_FIELD } from '../announcement/header-fields.ts'
import { WebSocketStream } from '../websocket/tcp-stream.ts'
import type { Stream } from '../yamux/stream.ts'
import { connect } from './connect/connect.ts'
import type { ConnectTarget } from './connect/connect.ts'
import { dialUrl } from './connect/piko-url.ts'

export interface DialTarget extends ConnectTarget {
  /** The server's proxy port, `http://localhost:8000`; its path is kept. */
  readonly url: string
  readonly endpointId: string
}

/**
 * Opens a TCP connection to an endpoint, for `dial` and `piko forward`. The two directions end
 * separately if the server supports half-close; with the Go Piko, both end together. Rejects
 * with a PikoError.
 */
export async function dialStream(
  { url, endpointId, ...target }: DialTarget,
  signal: AbortSignal,
): Promise<Stream> {
  let halfCloses = false
  const transport = await connect(dialUrl(url, endpointId), target, {
    signal,
    fields: { [HALF_CLOSE_FIELD]: 'true' },
    answered: (fields) => {
      halfCloses = fields[HALF_CLOSE_FIELD] === 'true'
    },
  })
  return new WebSocketStream(transport, { halfCloses })
}
