import { Agent, request, type ClientRequest } from 'node:http'
import { WebSocket } from 'ws'

const HOST = '127.0.0.1'

const UPLOAD = Buffer.alloc(200_000, 'piko ')

const MESSAGE_MS = 1_000

/** A request that the demo sends repeatedly, and the interval between sends. */
interface Kind {
  readonly everyMs: number
  readonly path: string
  readonly body?: Buffer
}

const KINDS: readonly Kind[] = [
  { everyMs: 300, path: '/' },
  { everyMs: 700, path: '/products/42' },
  { everyMs: 2_500, path: '/reports' },
  { everyMs: 5_000, path: '/uploads', body: UPLOAD },
  { everyMs: 9_000, path: '/missing' },
]

/** Generates light, varied background traffic, so that the dashboard has data to show. */
export class DemoTraffic {
  private readonly port: number
  private readonly endpointId: string
  private readonly agent = new Agent({ keepAlive: true, maxSockets: 4 })
  private readonly timers: NodeJS.Timeout[] = []
  private socket: WebSocket | undefined
  private events: ClientRequest | undefined
  private stopped = false

  constructor(port: number, endpointId: string) {
    this.port = port
    this.endpointId = endpointId
  }

  start(): void {
    for (const kind of KINDS) {
      this.timers.push(setInterval(() => this.send(kind), kind.everyMs))
    }
    this.timers.push(setInterval(() => this.chat(), MESSAGE_MS))
    this.readEvents()
  }

  stop(): void {
    this.stopped = true
    for (const timer of this.timers) clearInterval(timer)
    // Close the long-lived streams, or the agents and nodes would wait for them during graceful
    // shutdown.
    this.socket?.terminate()
    this.events?.destroy()
    this.agent.destroy()
  }

  /**
   * Sends a request and ignores errors. If the user kills a node, a request may fail, and the next
   * one goes to another node.
   */
  private send({ path, body }: Kind): void {
    const method = body === undefined ? 'GET' : 'POST'
    const headers = { 'x-piko-endpoint': this.endpointId, 'user-agent': 'demo-client' }
    const sent = request({ host: HOST, port: this.port, path, method, headers, agent: this.agent })
    sent.on('response', (response) => response.on('error', () => {}).resume())
    sent.on('error', () => {})
    sent.end(body)
  }

  /** Subscribes to the server-sent event stream, and reconnects whenever it closes. */
  private readEvents(): void {
    const headers = { 'x-piko-endpoint': this.endpointId, accept: 'text/event-stream' }
    const sent = request({ host: HOST, port: this.port, path: '/events', headers, agent: false })
    this.events = sent
    sent.on('response', (response) => response.on('error', () => {}).resume())
    sent.on('error', () => {})
    sent.on('close', () => {
      if (!this.stopped) this.timers.push(setTimeout(() => this.readEvents(), MESSAGE_MS))
    })
    sent.end()
  }

  /** Sends a message on the WebSocket, or opens a new WebSocket if none is connected. */
  private chat(): void {
    if (this.socket?.readyState === WebSocket.OPEN) return this.socket.send('hello')
    if (this.socket?.readyState === WebSocket.CONNECTING) return
    const headers = { 'x-piko-endpoint': this.endpointId }
    this.socket = new WebSocket(`ws://${HOST}:${this.port}/chat`, { headers })
    this.socket.on('error', () => {})
  }
}
