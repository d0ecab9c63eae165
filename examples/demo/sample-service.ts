import { createServer } from 'node:http'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { WebSocketServer } from 'ws'

/** Fields that Piko adds or uses for routing. */
const SHOWN = ['host', 'x-piko-endpoint', 'x-forwarded-for', 'x-forwarded-proto']

const EVENT_MS = 1_000

/** The longest time that a report takes. */
const REPORT_MS = 900

/** Paths that do not respond at once with the head that they received. */
const PATHS: Readonly<Record<string, (response: ServerResponse) => void>> = {
  '/events': sendEvents,
  '/reports': (response) => {
    const timer = setTimeout(() => response.end('the report\n'), Math.random() * REPORT_MS)
    response.on('close', () => clearTimeout(timer))
  },
  '/missing': (response) => {
    response.statusCode = 404
    response.end('no such page\n')
  },
  '/broken': (response) => {
    response.statusCode = 500
    response.end('the database is gone\n')
  },
}

/**
 * A service that responds to every request with the head that it received. Some paths are slow,
 * broken or endless, and a WebSocket gets its messages back.
 */
export function createSampleService(endpointId: string): Server {
  const server = createServer((request, response) => {
    request.resume()
    response.setHeader('content-type', 'text/plain; charset=utf-8')
    const path = PATHS[request.url ?? '']
    if (path !== undefined) path(response)
    else request.once('end', () => response.end(greeting(endpointId, request)))
  })
  const sockets = new WebSocketServer({ server })
  sockets.on('connection', (socket) => {
    socket.on('message', (data, isBinary) => socket.send(data, { binary: isBinary }))
    socket.on('error', () => {})
  })
  return server
}

function greeting(endpointId: string, { method, url, headers }: IncomingMessage): string {
  const fields = SHOWN.flatMap((name) => {
    const value = headers[name]
    return value === undefined ? [] : [`  ${name}: ${String(value)}`]
  })
  return [
    `Hello from the service behind ${endpointId}. It received:`,
    `  ${method} ${url}`,
    ...fields,
    '',
  ].join('\n')
}

function sendEvents(response: ServerResponse): void {
  response.setHeader('content-type', 'text/event-stream')
  const timer = setInterval(() => response.write(`data: ${Date.now()}\n\n`), EVENT_MS)
  response.on('close', () => clearInterval(timer))
}
