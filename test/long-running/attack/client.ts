import { Agent, request } from 'node:http'
import type { IncomingMessage } from 'node:http'

export type Headers = Readonly<Record<string, string>>

export interface ClientOptions {
  readonly port: number
  /** Its own address. */
  readonly address: string
  readonly endpoint: string
  /** For every request. */
  readonly headers?: Headers | undefined
}

export interface RequestOptions {
  readonly headers?: Headers
  /** Makes the request a POST. */
  readonly body?: Uint8Array
}

/** A well-behaved client of HTTP/1.1 that keeps its connections. */
export class Client {
  private readonly options: ClientOptions
  private readonly agent = new Agent({ keepAlive: true, scheduling: 'fifo' })

  constructor(options: ClientOptions) {
    this.options = options
  }

  /** Resolves with the head of the response. */
  async open(path: string, { headers, body }: RequestOptions = {}): Promise<IncomingMessage> {
    const { port, address, endpoint } = this.options
    return new Promise((resolve, reject) => {
      request({
        host: '127.0.0.1',
        port,
        localAddress: address,
        agent: this.agent,
        method: body === undefined ? 'GET' : 'POST',
        path,
        headers: { 'x-piko-endpoint': endpoint, ...this.options.headers, ...headers },
      })
        .on('response', resolve)
        .on('error', reject)
        .end(body)
    })
  }

  /** Asks for `/`. Rejects unless the service confirms the length of the body. */
  async exchange(options: RequestOptions = {}): Promise<IncomingMessage> {
    const response = await this.open('/', options)
    const text = Buffer.concat(await response.toArray()).toString()
    if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`)
    if (text !== `${options.body?.length ?? 0}`) throw new Error('wrong body')
    return response
  }

  close(): void {
    this.agent.destroy()
  }
}

/** The header of HTTP Basic authentication. */
export function basic(name: string, password: string): Headers {
  return { authorization: `Basic ${btoa(`${name}:${password}`)}` }
}
