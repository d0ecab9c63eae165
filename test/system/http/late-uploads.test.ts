import { createServer } from 'node:http'
import { expect, onTestFinished, test, vi } from 'vitest'
import { RawService } from '../../support/http/raw-service.ts'
import { metricOf, startCluster, waitForEndpoint } from '../../support/piko/cluster.ts'
import { dialPort, ENDPOINT, startAgent } from '../../support/piko/piko.ts'
import { startListener } from '../../support/piko/sdk.ts'
import { eventually } from '../../support/runner/eventually.ts'

/** Uploads that continue after a 2xx response. The time limit is off, so it cannot end them. */
vi.mock('#core/protocol/late-uploads.ts', () => ({ LATE_UPLOAD_MS_MAX: 3_600_000 }))

const IN_FLIGHT = 'piko_proxy_requests_in_flight'

/** Each starts an upstream that answers at once, and returns the function that stops it. */
const UPSTREAMS = {
  async agent(address) {
    const service = await RawService.start()
    onTestFinished(async () => service.close())
    const agent = await startAgent(address, service)
    const answer = async () => {
      const peer = await service.connection()
      await peer.head()
      peer.send('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n')
    }
    void answer()
    return async () => agent.stop()
  },
  async listener({ port }) {
    const listener = await startListener(`http://127.0.0.1:${port}`, { tunnels: 1 })
    listener.serve(createServer((_, response) => response.end()))
    return async () => listener.close()
  },
}

async function startEndlessUpload(kind, route) {
  const [owner, other] = await startCluster(route === 'relayed' ? 2 : 1)
  const stop = await UPSTREAMS[kind](owner.addresses.upstream)
  await owner.log.logged('upstream connected')
  if (other !== undefined) await waitForEndpoint(other, owner.id)
  const node = other ?? owner
  const client = await dialPort(node.addresses.proxy)
  client.send(`PUT / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n`)
  client.send('Content-Length: 1000000000\r\n\r\n')
  const timer = setInterval(() => client.socket.writable && client.send('more'), 20)
  onTestFinished(() => clearInterval(timer))
  expect((await client.message()).start).toMatch(/^HTTP\/1.1 200/)
  return { node, client, stop }
}

test.each([
  ['agent', 'local'],
  ['agent', 'relayed'],
  ['listener', 'local'],
  ['listener', 'relayed'],
])('a stopping %s does not wait for a late upload (%s)', async (kind, route) => {
  const { stop } = await startEndlessUpload(kind, route)
  await expect(stop()).resolves.toBeUndefined()
})

test('a late upload counts as in flight until its client leaves', async () => {
  const { node, client } = await startEndlessUpload('listener', 'local')
  expect(await metricOf(node, IN_FLIGHT)).toBe(1)
  client.reset()
  await eventually(async () => expect(await metricOf(node, IN_FLIGHT)).toBe(0))
})

test("a client's next request does not wait for a service that never reads its upload", async () => {
  const [node] = await startCluster(1)
  const listener = await startListener(`http://127.0.0.1:${node.addresses.upstream.port}`)
  // A paused request is not discarded, and keeps its stream's window full.
  listener.serve(
    createServer((request, response) => {
      request.once('data', () => request.pause())
      response.end(request.method)
    }),
  )
  await node.log.logged('upstream connected')
  // The pause that ends a late upload is counted by an interval.
  vi.useFakeTimers({ toFake: ['setInterval'] })
  onTestFinished(() => void vi.useRealTimers())
  const client = await dialPort(node.addresses.proxy)
  const head = (method) => `${method} / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
  client.send(`${head('PUT')}Content-Length: 3000000\r\n\r\n${'x'.repeat(3_000_000)}`)
  expect(String((await client.message()).body)).toBe('PUT')
  client.send(`${head('GET')}\r\n`)
  expect(String((await client.message()).body)).toBe('GET')
})
