import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import { Agent, get } from 'node:https'
import { text } from 'node:stream/consumers'
import { WebSocket, WebSocketServer } from 'ws'
import { cleanUp } from '../support/runner/clean-up.ts'
import { eventually } from '../support/runner/eventually.ts'
import { NODE_ADDRESS } from './host.ts'

const REQUEST_INTERVAL_MS = 50

/** Starts a service that responds with its name, and returns its address. */
export async function startService(name: string): Promise<string> {
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    if (request.url === '/events')
      response.writeHead(200, { 'content-type': 'text/event-stream' }).write('data: hello\n\n')
    else response.end(name)
  })
  new WebSocketServer({ server }).on('connection', (socket) => socket.on('error', () => {}))
  await once(server.listen(0, NODE_ADDRESS), 'listening')
  cleanUp(() => server.close().closeAllConnections())
  return `${NODE_ADDRESS}:${server.address().port}`
}

/** HTTPS clients of the node. */
export class Traffic {
  private readonly ca: string
  /** Each host, and the name of the service that must respond to it. */
  private readonly routes: [string, string][]

  constructor(ca: string, routes: Record<string, string>) {
    this.ca = ca
    this.routes = Object.entries(routes)
  }

  async untilServed(): Promise<void> {
    for (const route of this.routes) await eventually(async () => this.check(route, false))
  }

  /** Opens a WebSocket and an event stream, which stay idle. */
  async openStreams(): Promise<void> {
    const [[host]] = this.routes
    const socket = new WebSocket(`wss://${NODE_ADDRESS}`, this.toOptions(host))
    await once(socket, 'open')
    socket.on('error', () => {})
    const events = await this.request(host, { path: '/events', agent: false })
    if (events.statusCode !== 200) throw new Error(`event stream: ${events.statusCode}`)
    await once(events, 'data')
    cleanUp(() => {
      socket.terminate()
      events.destroy()
    })
  }

  /** Sends 20 requests a second around an action, half of them on kept-alive connections. */
  async measure(action: () => Promise<unknown>) {
    const agent = new Agent({ keepAlive: true })
    const failures: string[] = []
    const waits: Promise<number>[] = []
    const send = async (index: number) => {
      const startMs = performance.now()
      const route = this.routes[Math.floor(index / 2) % this.routes.length]
      const isKeptAlive = index % 2 === 0
      await this.check(route, isKeptAlive && agent).catch((error) =>
        failures.push(`${isKeptAlive ? 'kept-alive' : 'new'} connection: ${error.message}`),
      )
      return performance.now() - startMs
    }
    const timer = setInterval(() => waits.push(send(waits.length)), REQUEST_INTERVAL_MS)
    try {
      await eventually(() => assert.ok(waits.length > 20))
      await action()
      await this.untilServed()
    } finally {
      clearInterval(timer)
    }
    const longestWaitMs = Math.round(Math.max(...(await Promise.all(waits))))
    agent.destroy()
    return { count: waits.length, failures, longestWaitMs }
  }

  private async check([host, service]: [string, string], agent: Agent | false): Promise<void> {
    const response = await this.request(host, { agent })
    const body = await text(response)
    if (response.statusCode !== 200) throw new Error(`${host}: ${response.statusCode} ${body}`)
    if (body !== service) throw new Error(`${host} was misrouted to ${body}`)
  }

  private async request(host: string, options: object): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      get({ ...this.toOptions(host), ...options }, resolve).on('error', reject)
    })
  }

  private toOptions(host: string) {
    return { host: NODE_ADDRESS, servername: host, headers: { host }, ca: this.ca }
  }
}
