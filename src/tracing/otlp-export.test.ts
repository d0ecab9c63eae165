import { once } from 'node:events'
import { connect } from 'node:net'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, test } from 'vitest'
import { OtlpExport } from './otlp-export.ts'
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

test('OtlpExport: the timeout includes the dial of the collector', async () => {
  const url = `http://127.0.0.1:${await silentPort()}/v1/traces`
  const error = await new Promise((resolve) => {
    const spans = new OtlpExport({
      collector: { url, headers: {}, isCompressed: false },
      limits: { spansMax: 1, batchMax: 1, delayMs: 1, timeoutMs: 50 },
      resource: {},
      agentResource: {},
      version: '1',
      sent: (_count, failure) => resolve(failure),
    })
    const ids = { traceId: newTraceId(), spanId: newSpanId(), parentId: '' }
    spans.add({ ...ids, name: 'GET', kind: 'server', startMs: 1, endMs: 2, attributes: {} }, false)
  })
  expect(error).toBeInstanceOf(Error)
})
