import { keptConnections, sendRequest } from '../../../net/outbound/http-request.ts'
import { SocketDialer } from '../../../net/socket/socket-dialer.ts'
import { VERSION } from '../../../std/version.ts'

/** How long a receiver may take to respond. */
const TIMEOUT_MS = 10_000

/** Sends requests to one receiver, on connections that are kept for the next ones. */
export class WebhookReceiver {
  private readonly url: URL
  private readonly dialer = new SocketDialer()
  private readonly connections = keptConnections()

  constructor(url: URL) {
    this.url = url
  }

  /** Resolves when the receiver has accepted the message. Else rejects with the reason. */
  async post(body: string, fields: Readonly<Record<string, string>>): Promise<void> {
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    const { url, dialer, connections } = this
    const headers = {
      'content-type': 'application/json',
      'user-agent': `piko/${VERSION}`,
      ...fields,
    }
    const request = { url, dialer, connections, method: 'POST', headers, body, signal }
    const response = await sendRequest(request).catch((cause: unknown) => {
      throw signal.aborted ? new Error('no response in time', { cause }) : cause
    })
    // The connection can be used again when the body was read.
    response.resume()
    const { statusCode = 0 } = response
    if (statusCode < 200 || statusCode > 299)
      throw new Error(`the response has status ${statusCode}`)
  }

  close(): void {
    this.connections.destroy()
  }
}
