import { createServer } from 'node:http'
import type { IncomingMessage, Server as HttpServer } from 'node:http'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { listen } from '#sdk/listen.ts'
import type { Listener } from '#sdk/listener.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import type { Logger } from '#io/log/logger.ts'
import { serverConfig } from '#server/settings.ts'
import { Server } from '#server/server.ts'
import { ENDPOINT } from '../../support/piko/endpoint.ts'

/** How a client closes: after the expected responses, or with FIN or RST after its last byte. */
export type Leave = 'served' | 'finish' | 'reset'

/** After this time without a byte, a response is missing. */
const SILENCE_MS = 10_000

const PORTS = ['proxy', 'upstream', 'admin', 'cluster.gossip']
const FLAGS = ['--grace-period', '20ms', '--shutdown.delay', '0']

const SILENT: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  writeEncoded: () => {},
  writeLines: () => {},
  child: () => SILENT,
  isEnabled: () => false,
  isText: false,
}

/** A node in this process, and a service that records its requests. */
export class EdgeWorld {
  private readonly node: Server
  private readonly listener: Listener
  readonly proxyPort: number
  /** Paths by their first segment, which identifies the connection. */
  private readonly seen: Map<string, string[]>

  private constructor(parts: {
    node: Server
    listener: Listener
    proxyPort: number
    seen: Map<string, string[]>
  }) {
    this.node = parts.node
    this.listener = parts.listener
    this.proxyPort = parts.proxyPort
    this.seen = parts.seen
  }

  static async start(): Promise<EdgeWorld> {
    const argv = [...PORTS.flatMap((port) => [`--${port}.bind-addr`, '127.0.0.1:0']), ...FLAGS]
    const node = new Server(loadConfig(serverConfig, { argv, file: undefined }), SILENT)
    const { proxy, upstream } = await node.start()
    const seen = new Map<string, string[]>()
    const url = `http://127.0.0.1:${upstream.port}`
    const listener = await listen(ENDPOINT, { url, tunnels: 1 })
    listener.serve(service(seen))
    return new EdgeWorld({ node, listener, proxyPort: proxy.port, seen })
  }

  async stop(): Promise<void> {
    await this.listener.close()
    await this.node.shutdown()
  }

  /** The paths of the connection's requests that reached the service, in order. */
  seenOf(connection: string): readonly string[] {
    return this.seen.get(connection) ?? []
  }

  forget(connection: string): void {
    this.seen.delete(connection)
  }

  /** Sends the pieces on a new connection. Returns all received bytes. */
  async converse(
    pieces: readonly Uint8Array[],
    { leave, isServed }: { leave: Leave; isServed: (text: string) => boolean },
  ): Promise<string> {
    const options = { host: '127.0.0.1', allowHalfOpen: true, timeout: SILENCE_MS, noDelay: true }
    const socket = connect({ ...options, port: this.proxyPort })
    let text = ''
    const over = new Promise<void>((resolve, reject) => {
      socket.on('timeout', () => {
        reject(new Error(`no more bytes arrived after ${JSON.stringify(text.slice(-500))}`))
        socket.destroy()
      })
      socket.on('data', (chunk: Buffer) => {
        text += chunk.toString('latin1')
        if (leave === 'served' && isServed(text)) socket.end()
      })
      socket.on('end', () => socket.end())
      socket.on('error', () => {})
      socket.on('close', () => resolve())
    })
    await send(socket, pieces)
    if (leave === 'served' ? isServed(text) : leave === 'finish') socket.end()
    if (leave === 'reset') socket.resetAndDestroy()
    await over
    return text
  }
}

/** Sends each piece separately, so that the node usually reads them one by one. */
async function send(socket: Socket, pieces: readonly Uint8Array[]): Promise<void> {
  for (const piece of pieces) {
    if (socket.destroyed) return
    socket.write(piece)
    await new Promise((resolve) => setImmediate(resolve))
  }
}

/** Behaves as the last segment of the path says. Each response names its request in `x-seen`. */
function service(seen: Map<string, string[]>): HttpServer {
  const note = ({ url = '' }: IncomingMessage): string => {
    const connection = url.split('/')[1] ?? ''
    seen.set(connection, [...(seen.get(connection) ?? []), url])
    return url
  }
  const server = createServer({ requestTimeout: 0 }, (request, response) => {
    const url = note(request)
    response.setHeader('x-seen', url)
    if (request.method === 'HEAD') response.setHeader('x-bodiless', '1')
    if (url.endsWith('/chunked/early')) response.flushHeaders()
    if (url.endsWith('/early')) {
      response.end('early')
      request.resume()
      return
    }
    if (url.endsWith('/large')) for (let i = 0; i < 40; i++) response.write('x'.repeat(1_000))
    const pieces: Buffer[] = []
    request.on('data', (piece: Buffer) => pieces.push(piece))
    request.on('end', () => response.end(Buffer.concat(pieces)))
  })
  server.on('checkContinue', (request: IncomingMessage, response) => {
    if (!(request.url ?? '').endsWith('/unwanted')) {
      response.writeContinue()
      server.emit('request', request, response)
      return
    }
    response.writeHead(401, { 'x-seen': note(request), 'content-length': 0 })
    response.end()
  })
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, early: Buffer) => {
    const url = note(request)
    socket.on('error', () => {})
    if (!url.endsWith('/switch')) {
      socket.end(`HTTP/1.1 403 No\r\nx-seen: ${url}\r\nContent-Length: 0\r\n\r\n`)
      return
    }
    socket.write(`HTTP/1.1 101 Yes\r\nx-seen: ${url}\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n`)
    socket.write(early)
    socket.pipe(socket)
  })
  return server
}
