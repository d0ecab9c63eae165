import { once } from 'node:events'
import type { RequestListener } from 'node:http'
import { connect } from 'node:net'
import { Worker } from 'node:worker_threads'
import { gunzipSync } from 'node:zlib'
import { expect, onTestFinished, test, vi } from 'vitest'
import { startConnectProxy } from '#test/support/http/connect-proxy.ts'
import { HttpService } from '#test/support/http/http-service.ts'
import { OtlpExporter, CollectorClient } from './otlp-exporter.ts'
import { readPartialSuccess } from './partial-success.ts'
import { newSpanId, newTraceId } from './span.ts'

/** A port that ignores dials, as behind a firewall: it accepts nothing, and its backlog is full. */
async function silentPort(): Promise<number> {
  const program = `
    const server = require('node:net').createServer().listen(0, '127.0.0.1', 1, () => {
      require('node:worker_threads').parentPort.postMessage(server.address().port)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
    })`
  const thread = new Worker(program, { eval: true })
  const [port] = (await once(thread, 'message')) as [number]
  const waiting = Array.from({ length: 4 }, () => connect(port, '127.0.0.1').on('error', () => {}))
  onTestFinished(async () => {
    for (const socket of waiting) socket.destroy()
    await thread.terminate()
  })
  await once(waiting[0]!, 'connect')
  return port
}

test('OtlpExporter: the timeout includes connecting to the collector', async () => {
  const url = `http://127.0.0.1:${await silentPort()}/v1/traces`
  const error = await new Promise((resolve) => {
    const spans = new OtlpExporter({
      collector: { url, headers: {}, isCompressed: false },
      limits: { spansMax: 1, spansPerBatchMax: 1, delayMs: 1, timeoutMs: 50 },
      resource: {},
      agentResource: {},
      version: '1',
      onBatchDone: (_count, failure) => resolve(failure),
    })
    const ids = { traceId: newTraceId(), spanId: newSpanId(), parentId: '' }
    spans.add({ ...ids, name: 'GET', kind: 'server', startMs: 1, endMs: 2, attributes: {} }, false)
  })
  expect(error).toBeInstanceOf(Error)
})

async function send(respond: RequestListener, { host = '127.0.0.1', isCompressed = false } = {}) {
  const service = await HttpService.start(respond)
  onTestFinished(async () => service.close())
  const url = `http://${host}:${service.port}/v1/traces`
  const tls = { rootCas: '', cert: '', key: '' }
  const client = new CollectorClient({ url, headers: {}, isCompressed, tls }, undefined)
  onTestFinished(() => client.close())
  return client.send(Buffer.from('spans'), 60_000).catch(String)
}

const TAKEN = { rejectedSpans: 0, message: '' }

test.each([
  [[503, 200], {}, TAKEN],
  [[429, 202], { 'retry-after': '1' }, TAKEN],
  [[429], { 'retry-after': '3600' }, 'Error: the collector responded with status 429'],
  [[400], {}, 'Error: the collector responded with status 400'],
  [[500], {}, 'Error: the collector responded with status 500'],
])(
  'CollectorClient: response statuses %j with headers %j result in %j',
  { tags: 'slow' },
  async (statuses, fields, outcome) => {
    const left = [...statuses]
    const sent = await send((_request, response) => response.writeHead(left.shift()!, fields).end())
    expect([sent, left]).toEqual([outcome, []])
  },
)

test('CollectorClient: sends a User-Agent, compresses the body and honors HTTP_PROXY', async () => {
  const proxy = await startConnectProxy()
  onTestFinished(() => void vi.unstubAllEnvs())
  vi.stubEnv('HTTP_PROXY', proxy.url).stubEnv('NO_PROXY', '').stubEnv('no_proxy', '')
  const seen: unknown[] = []
  const respond: RequestListener = (request, response) => {
    request.once('data', (body) => {
      const { 'user-agent': name, 'content-encoding': encoding } = request.headers
      seen.push(name, encoding, String(gunzipSync(body)))
      response.end()
    })
  }
  expect(await send(respond, { host: 'collector.test', isCompressed: true })).toEqual(TAKEN)
  expect(seen).toEqual([expect.stringMatching(/^piko\//), 'gzip', 'spans'])
})

test.each([
  ['', 0, ''],
  ['0a00', 0, ''],
  ['0a0708ac0212026e6f', 300, 'no'],
  ['0a0412026869', 0, 'hi'],
  // Unknown fields of each wire type come first.
  ['100119000000000000000025000000002a01000a020805', 5, ''],
  ['0a0b08ffffffffffffffffff01', 0, ''],
  ['0a050805', 0, ''],
  ['7b7d', 0, ''],
])(
  'readPartialSuccess: %j has %i rejected spans and the message %j',
  (hex, rejectedSpans, message) => {
    expect(readPartialSuccess(Buffer.from(hex, 'hex'))).toEqual({ rejectedSpans, message })
  },
)
