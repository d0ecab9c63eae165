import { Agent, request as requestHttp, type IncomingMessage } from 'node:http'
import { SocketDialer } from '../../../net/socket/socket-dialer.ts'
import { VERSION } from '../../../std/version.ts'
import { routeTo } from '../../../websocket/dial-attempt.ts'

/** How long a receiver may take to respond. */
const TIMEOUT_MS = 10_000

/** Sends requests to one receiver, on connections that are kept for the next ones. */
export class WebhookReceiver {
  private readonly url: URL
  private readonly dialer = new SocketDialer()
  private readonly agent = new Agent({ keepAlive: true, maxFreeSockets: 1 })

  constructor(url: URL) {
    this.url = url
    // TLS included, so that the agent needs no options of its own for it.
    this.agent.createConnection = (options, created = () => {}) => {
      const { connection } = routeTo({ url, dialer: this.dialer }, AbortSignal.timeout(TIMEOUT_MS))
      return connection.createConnection?.(options, created)
    }
  }

  /** Resolves when the receiver has accepted the message. Else rejects with the reason. */
  async post(body: string, fields: Readonly<Record<string, string>>): Promise<void> {
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const { pathname, search, username, password, host } = this.url
      requestHttp({
        agent: this.agent,
        method: 'POST',
        path: pathname + search,
        ...(username !== '' && { auth: decodeURIComponent(`${username}:${password}`) }),
        headers: {
          host,
          'content-type': 'application/json',
          'content-length': Buffer.byteLength(body),
          'user-agent': `piko/${VERSION}`,
          ...fields,
        },
        signal,
      })
        .once('response', resolve)
        .once('error', (error) => {
          reject(signal.aborted ? new Error('no response in time', { cause: error }) : error)
        })
        .end(body)
    })
    // The connection can be used again when the body was read.
    response.resume()
    // Redirects are not followed: the configuration names the receiver, not a response.
    const { statusCode = 0 } = response
    if (statusCode < 200 || statusCode > 299)
      throw new Error(`the response has status ${statusCode}`)
  }

  close(): void {
    this.agent.destroy()
  }
}
