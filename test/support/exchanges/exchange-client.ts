import { request as httpRequest } from 'node:http'
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http'
import type { ClientHttp2Session } from 'node:http2'
import type { HostPort } from '../../../src/std/host-port.ts'
import { ENDPOINT } from '../endpoint.ts'
import { connectHttp2 } from '../http2-client.ts'

interface ResponseHead {
  readonly status: number
  readonly headers: IncomingHttpHeaders
}

/** The client's side of a request. */
interface Sender {
  /** Sends a piece of the body. */
  write(piece: string | Buffer): boolean
  /** Ends the body. */
  end(trailers?: Record<string, string>): void
  /** Gives the request up. */
  cancel(): void
}

/** A request and what a client has received of its response, the same for HTTP/1.1 and HTTP/2. */
export class ClientExchange {
  readonly sender: Sender
  private readonly heads: ResponseHead[] = []
  private body = ''
  private trailers: IncomingHttpHeaders = {}
  private ending: 'whole' | 'cut' | undefined
  private wake: () => void = () => {}

  constructor(connect: (exchange: ClientExchange) => Sender) {
    this.sender = connect(this)
  }

  /** Waits for the next head, of an informational response or of the final one. */
  async head(): Promise<ResponseHead> {
    await this.until(() => this.heads.length > 0)
    return this.heads.shift() as ResponseHead
  }

  /** Waits for a text in the body. */
  async text(text: string): Promise<void> {
    await this.until(() => this.body.includes(text))
  }

  /** Waits for the end of the response, whose head was read. */
  async rest() {
    await this.until(() => this.ending !== undefined)
    const { ending, body, trailers } = this
    return { ending, body, trailers }
  }

  // Called by the protocol.

  receivedHead(status: number, headers: IncomingHttpHeaders): void {
    this.heads.push({ status, headers })
    this.wake()
  }

  receivedBody(piece: Buffer): void {
    this.body += piece.toString('latin1')
    this.wake()
  }

  receivedTrailers(trailers: IncomingHttpHeaders): void {
    this.trailers = trailers
  }

  ended(isWhole: boolean): void {
    this.ending ??= isWhole ? 'whole' : 'cut'
    this.wake()
  }

  private async until(condition: () => boolean): Promise<void> {
    while (!condition()) {
      if (this.ending !== undefined)
        throw new Error(`the response was ${this.ending}: ${this.body}`)
      await new Promise<void>((resolve) => {
        this.wake = resolve
      })
    }
  }
}

export interface SentHead {
  readonly method: string
  readonly path: string
  readonly headers?: OutgoingHttpHeaders
}

/** Sends the head of a request. A body may follow, except behind GET and HEAD. */
export type OpenExchange = (head: SentHead) => ClientExchange

/** Clients of the proxy port, by their protocol. */
export const CLIENTS: Readonly<Record<string, (proxy: HostPort) => Promise<OpenExchange>>> = {
  'HTTP/1.1': async (proxy) => (head) => new ClientExchange((to) => openHttp1(to, proxy, head)),
  'HTTP/2': async (proxy) => {
    const session = await connectHttp2(proxy)
    return (head) => new ClientExchange((to) => openHttp2(to, session, head))
  },
}

const isBodiless = (method: string) => method === 'GET' || method === 'HEAD'

function openHttp1(
  to: ClientExchange,
  { port }: HostPort,
  { method, path, headers }: SentHead,
): Sender {
  const request = httpRequest({
    host: '127.0.0.1',
    port,
    method,
    path,
    agent: false,
    maxHeaderSize: 128 * 1024,
    headers: { host: 'a.example', 'x-piko-endpoint': ENDPOINT, ...headers },
  })
  request.on('information', ({ statusCode, headers: fields }) =>
    to.receivedHead(statusCode, fields),
  )
  request.on('response', (response) => {
    to.receivedHead(response.statusCode as number, response.headers)
    response.on('data', (piece: Buffer) => to.receivedBody(piece))
    response.on('error', () => {})
    response.once('close', () => {
      to.receivedTrailers(response.trailers)
      to.ended(response.complete)
    })
  })
  request.on('error', () => to.ended(false))
  request.flushHeaders()
  if (isBodiless(method)) request.end()
  return {
    write: (piece) => request.write(piece),
    end: (trailers = {}) => {
      request.addTrailers(trailers)
      request.end()
    },
    // A plain close looks like the end of the client's side, behind which it waits for a response.
    cancel: () => void request.socket?.resetAndDestroy(),
  }
}

function openHttp2(
  to: ClientExchange,
  session: ClientHttp2Session,
  { method, path, headers }: SentHead,
): Sender {
  const endStream = isBodiless(method)
  const stream = session.request(
    {
      ':method': method,
      ':path': path,
      ':authority': 'a.example',
      'x-piko-endpoint': ENDPOINT,
      ...headers,
    },
    { endStream, waitForTrailers: !endStream },
  )
  let sentTrailers: Record<string, string> = {}
  let hasEnded = false
  stream.on('wantTrailers', () => stream.sendTrailers(sentTrailers))
  stream.on('headers', (fields) => to.receivedHead(Number(fields[':status']), fields))
  stream.on('response', (fields) => to.receivedHead(Number(fields[':status']), fields))
  stream.on('data', (piece: Buffer) => to.receivedBody(piece))
  stream.on('trailers', (trailers: IncomingHttpHeaders) => to.receivedTrailers(trailers))
  stream.on('end', () => (hasEnded = true))
  stream.on('error', () => {})
  stream.once('close', () => to.ended(hasEnded && stream.rstCode === 0))
  return {
    write: (piece) => stream.write(piece),
    end: (trailers = {}) => {
      sentTrailers = trailers
      stream.end()
    },
    cancel: () => stream.close(8),
  }
}
