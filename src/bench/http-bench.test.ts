import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { loadCommand } from '#io/config/read/load-config.ts'
import { section } from '#io/config/schema/section.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { MuxConnection, MuxSharedState } from '#io/mux/mux-connection.ts'
import { acceptWebSocket } from '#io/websocket/accept.ts'
import { DEFAULT_SESSION_CONFIG } from '#core/yamux/config.ts'
import { benchHttpConfig } from './settings.ts'
import { HttpBench } from './http-bench.ts'

/** A minimal Piko: one port for clients and upstreams; the last upstream gets each request. */
class TinyPiko {
  readonly bodies: string[] = []
  /** Responds in place of an upstream if it returns true; `count` is the number of the request. */
  respond: (count: number, response: ServerResponse) => boolean = () => false
  readonly conns = new Map<string, MuxConnection>()
  private readonly http: Server
  readonly http2 = createHttp2Server((request, response) => {
    void this.serve(request as never, response as never)
  })
  private readonly runtime = new MuxSharedState()
  private count = 0

  constructor() {
    this.http = createServer((request, response) => void this.serve(request, response))
    this.http.on('upgrade', (request, socket, head) => {
      acceptWebSocket(request, { socket, head }, (transport) => {
        const owner = { onStreamAccepted: () => {}, peerGoAway: () => {}, closed: () => {} }
        const config = { ...DEFAULT_SESSION_CONFIG, role: 'server', acceptStreams: false } as const
        const endpointId = request.url?.split('/').at(-1) ?? ''
        this.conns.set(
          endpointId,
          new MuxConnection(transport, owner, { runtime: this.runtime, config }),
        )
      })
    })
  }

  async listen(): Promise<string> {
    this.http.listen(0, '127.0.0.1')
    await once(this.http, 'listening')
    return `http://127.0.0.1:${(this.http.address() as AddressInfo).port}`
  }

  /** The port of clients that speak HTTP/2. */
  async listenHttp2(): Promise<string> {
    this.http2.listen(0, '127.0.0.1')
    await once(this.http2, 'listening')
    return `http://127.0.0.1:${(this.http2.address() as AddressInfo).port}`
  }

  close(): void {
    this.http2.close()
    this.http.close()
    this.http.closeAllConnections()
  }

  private async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    let body = ''
    for await (const chunk of request.setEncoding('latin1')) body += chunk as string
    this.bodies.push(body)
    this.count += 1
    if (this.respond(this.count, response)) return
    const upstreamResponse = await this.forward(String(request.headers['x-piko-endpoint']), body)
    response.end(upstreamResponse.slice(upstreamResponse.indexOf('\r\n\r\n') + 4), 'latin1')
  }

  private async forward(endpointId: string, body: string): Promise<string> {
    return new Promise((resolve, reject) => {
      let text = ''
      const stream = this.conns.get(endpointId)?.open({
        data: (bytes) => {
          text += Buffer.from(bytes).toString('latin1')
          stream?.consumed(bytes.length)
        },
        end: () => {
          stream?.end()
          resolve(text)
        },
        drain: () => {},
        reset: reject,
      })
      const head = `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n`
      stream?.write(Buffer.from(head + body, 'latin1'))
    })
  }
}

const pikos: TinyPiko[] = []
afterEach(() => {
  for (const piko of pikos.splice(0)) piko.close()
})

async function start(...flags: string[]): Promise<{ piko: TinyPiko; bench: HttpBench }> {
  const piko = new TinyPiko()
  pikos.push(piko)
  const url = await piko.listen()
  return { piko, bench: benchAt(url, ...flags) }
}

function benchAt(url: string, ...flags: string[]): HttpBench {
  const urls = [`--connect.proxy-url=${url}`, `--connect.upstream-url=${url}`]
  const { config } = loadCommand({
    root: benchHttpConfig,
    flags: section({}),
    argv: [...urls, ...flags],
    env: {},
  })
  return new HttpBench(config, new RecordingLogger())
}

const never = new AbortController().signal

test('HttpBench: sends the configured number of requests and counts the successes', async () => {
  const { piko, bench } = await start('--requests=50', '--clients=5', '--size=300', '--upstreams=4')
  const report = await bench.run(never)
  expect(report).toMatchObject({ requests: 50, failed: 0, errors: {} })
  expect(report.latencyMs.p50).toBeGreaterThan(0)
  expect(report.latencyMs.p99).toBeLessThanOrEqual(report.latencyMs.max)
  // Each of the four endpoints was asked once beforehand.
  expect(piko.bodies).toHaveLength(54)
  expect(new Set(piko.bodies)).toEqual(new Set(['x'.repeat(300)]))
})

test('HttpBench: starts an upstream for every endpoint', async () => {
  const few = await start('--requests=1', '--clients=1', '--endpoints=3', '--upstreams=2')
  await few.bench.run(never)
  expect([...few.piko.conns.keys()].sort()).toEqual(['bench-0', 'bench-1'])
})

test('HttpBench: counts failures by kind and keeps running', async () => {
  const flags = ['--requests=30', '--clients=1', '--size=5', '--endpoints=1', '--upstreams=1']
  const { piko, bench } = await start(...flags)
  piko.respond = (count, response) => {
    if (count === 3) response.writeHead(502).end('12345')
    else if (count === 5) response.end('1234567')
    else if (count === 7) response.socket?.destroy()
    else return false
    return true
  }
  const report = await bench.run(never)
  expect(report.requests).toBe(30)
  expect(report.failed).toBe(3)
  const kinds = Object.keys(report.errors)
  expect(kinds).toContain('status 502')
  expect(kinds).toContain('wrong length')
  expect(kinds).toHaveLength(3)
})

test('HttpBench: HTTP/2 clients share a connection, and their failures are counted', async () => {
  const piko = new TinyPiko()
  pikos.push(piko)
  const url = await piko.listenHttp2()
  let connectionCount = 0
  piko.http2.on('session', () => (connectionCount += 1))
  piko.respond = (count, response) => {
    if (count === 3) response.writeHead(502).end('12345')
    else if (count === 5) response.end('1234567')
    else return false
    return true
  }
  const flags = ['--requests=50', '--clients=5', '--size=5', '--endpoints=1', '--upstreams=1']
  const upstreamUrl = `--connect.upstream-url=${await piko.listen()}`
  const report = await benchAt(url, upstreamUrl, '--http2', ...flags).run(never)
  expect(report).toMatchObject({ requests: 50, failed: 2 })
  expect(report.errors).toEqual({ 'status 502': 1, 'wrong length': 1 })
  expect(connectionCount).toBe(1)
})

test('HttpBench: aborting stops the run and reports the requests completed so far', async () => {
  const abort = new AbortController()
  const { piko, bench } = await start('--requests=1000000', '--clients=2', '--upstreams=1')
  piko.respond = (count) => {
    if (count === 20) abort.abort()
    return false
  }
  const report = await bench.run(abort.signal)
  expect(report.requests).toBeGreaterThan(10)
  expect(report.requests).toBeLessThan(30)
})

test('HttpBench: the error cause identifies an unreachable server', { tags: 'slow' }, async () => {
  const bench = benchAt('http://127.0.0.1:1', '--connect.timeout=1s')
  await expect(bench.run(never)).rejects.toMatchObject({
    code: 'upstreams',
    cause: expect.objectContaining({ message: expect.stringContaining('127.0.0.1:1') }),
  })
})

test(
  'HttpBench: fails if the endpoints do not become reachable before the timeout',
  { tags: 'slow' },
  async () => {
    const { piko, bench } = await start('--upstreams=1', '--connect.timeout=1s')
    piko.respond = (_count, response) => {
      response.writeHead(502).end()
      return true
    }
    await expect(bench.run(never)).rejects.toMatchObject({
      code: 'endpoints',
      cause: { message: 'status 502' },
    })
  },
)

test.each(['connect', 'server'])(
  'HttpBench: the config file accepts the server URLs under `%s`',
  (name) => {
    const folder = mkdtempSync(join(tmpdir(), 'piko-'))
    const path = join(folder, 'bench.yaml')
    writeFileSync(path, `${name}:\n  proxy_url: http://piko.example:80\n  timeout: 7s\n`)
    const argv = ['--config.path', path]
    const { config } = loadCommand({ root: benchHttpConfig, flags: section({}), argv, env: {} })
    expect(config.connect).toMatchObject({ proxyUrl: 'http://piko.example:80', timeoutMs: 7_000 })
    rmSync(folder, { recursive: true })
  },
)
