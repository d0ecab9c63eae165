import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { onTestFinished } from 'vitest'

export interface PrefixProxy {
  /** Ends with the path. */
  readonly url: string
  /** Closes all open connections, and keeps accepting new ones. */
  cut(): void
}

/** Starts a reverse proxy that serves a local port under a path prefix. Closed after the test. */
export async function startPrefixProxy(port: number, prefix: string): Promise<PrefixProxy> {
  const server = createServer((incoming, response) => {
    const { method, headers, url = '' } = incoming
    if (!url.startsWith(prefix)) {
      response.writeHead(404).end()
      return
    }
    const path = url.slice(prefix.length - 1)
    const outgoing = request({ host: '127.0.0.1', port, method, path, headers }, (received) => {
      response.writeHead(received.statusCode ?? 502, received.headers)
      received.pipe(response)
    })
    outgoing.on('error', () => response.destroy())
    response.on('close', () => outgoing.destroy())
    incoming.pipe(outgoing)
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${prefix}`,
    cut: () => server.closeAllConnections(),
  }
}
