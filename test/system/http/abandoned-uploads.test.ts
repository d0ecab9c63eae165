import { once } from 'node:events'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { connectClient } from '../../support/exchanges/exchange-client.ts'
import { reaches } from '../../support/exchanges/fixture.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { StallingLink } from '../../support/network/stalling-link.ts'
import { startCluster, waitForEndpoint } from '../../support/piko/cluster.ts'
import { dialPort, ENDPOINT, startAgent } from '../../support/piko/piko.ts'

/** What a service gets from a client that sends a request, and leaves without its response. */

const IN_FLIGHT = 'piko_proxy_requests_in_flight'
const AGENT_QUEUE = 'piko_queue_length{queue="agent"}'
const BODY = 'v'.repeat(40_000)
const HEAD = `POST /upload HTTP/1.1\r\nHost: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
const WITH_LENGTH = `${HEAD}Content-Length: ${BODY.length}\r\n\r\n${BODY}`
const CHUNKED = `${HEAD}Transfer-Encoding: chunked\r\n\r\n9c40\r\n${BODY}\r\n0\r\n\r\n`

/** The service records each complete request, and answers only those for `/` on its own. */
async function start(place, { nodeFlags = [], agentFlags = [] } = {}) {
  const received = []
  const service = await HttpService.start((request, response) => {
    let byteCount = 0
    request.on('data', ({ length }) => (byteCount += length))
    request.on('end', () => {
      const { url: path } = request
      if (path === '/') response.end()
      else received.push({ path, byteCount, response, closed: once(response, 'close') })
    })
  })
  onTestFinished(async () => service.close())
  const [owner, other] = await startCluster(2, { flags: nodeFlags })
  const link = await StallingLink.to(owner.addresses.upstream)
  const agent = await startAgent(link.address, service, { flags: agentFlags })
  await waitForEndpoint(other, owner.id)
  const node = place === 'relayed' ? other : owner
  const { proxy } = node.addresses
  const post = async (request = WITH_LENGTH) => {
    const client = await dialPort(proxy)
    client.send(request)
    return client
  }
  /** A later request would not overtake an earlier one, so this shows what never arrives. */
  const getReceivedPaths = async () => {
    expect((await send(proxy, { method: 'POST' })).status).toBe(200)
    return received.map(({ path }) => path)
  }
  await getReceivedPaths()
  return { owner, node, proxy, agent, link, received, post, getReceivedPaths }
}

describe.each(['local node', 'relayed'])('%s', (place) => {
  test.each([
    ['a Content-Length', WITH_LENGTH],
    ['chunks', CHUNKED],
  ])('a complete body with %s arrives although its client has closed', async (_, request) => {
    const { node, link, received, post } = await start(place)
    link.stall()
    const { socket } = await post(request)
    await reaches(node, IN_FLIGHT, 1)
    socket.destroy()
    await reaches(node, IN_FLIGHT, 0)
    link.resume()
    await expect.poll(() => received).toMatchObject([{ byteCount: BODY.length }])
    await received[0].closed
  })

  test('an incomplete body is aborted', async () => {
    const { node, link, post, getReceivedPaths } = await start(place)
    link.stall()
    const client = await post(CHUNKED.slice(0, -5))
    await reaches(node, IN_FLIGHT, 1)
    client.reset()
    await reaches(node, IN_FLIGHT, 0)
    link.resume()
    expect(await getReceivedPaths()).toEqual([])
  })

  test('an HTTP/2 client that disconnects cancels its complete request', async () => {
    const { node, proxy, link, getReceivedPaths } = await start(place)
    link.stall()
    const client = await connectClient('HTTP/2', proxy)
    const headers = { host: 'a.example', 'x-piko-endpoint': ENDPOINT }
    const { sender } = client.send({ method: 'POST', path: '/upload', headers })
    sender.write('small')
    sender.end()
    await reaches(node, IN_FLIGHT, 1)
    for (const socket of client.sockets) socket.destroy()
    await reaches(node, IN_FLIGHT, 0)
    link.resume()
    expect(await getReceivedPaths()).toEqual([])
  })

  test("a POST that is abandoned in a node's backlog never reaches the service", async () => {
    const nodeFlags = ['--upstream.limits.max-unacked-streams=1']
    const { owner, proxy, link, post, getReceivedPaths } = await start(place, { nodeFlags })
    link.stall()
    const first = send(proxy)
    await reaches(owner, AGENT_QUEUE, 1)
    const client = await post()
    await reaches(owner, AGENT_QUEUE, 2)
    client.reset()
    await reaches(owner, AGENT_QUEUE, 1)
    link.resume()
    await first
    expect(await getReceivedPaths()).toEqual([])
  })

  test('a POST that is abandoned in the max_conns queue never reaches the service', async () => {
    const agentFlags = ['--http-client.max-conns=1', '--access-log.level=info']
    const { node, proxy, agent, received, post, getReceivedPaths } = await start(place, {
      agentFlags,
    })
    const held = send(proxy, { path: '/held' })
    await expect.poll(() => received.length).toBe(1)
    const client = await post()
    await reaches(node, IN_FLIGHT, 2)
    client.reset()
    await agent.log.entry('request', ({ request }) => request.path === '/upload')
    received[0].response.end()
    await held
    expect(await getReceivedPaths()).toEqual(['/held'])
  })

  test('a service that has read the body learns at once that its client has left', async () => {
    const { received, post } = await start(place)
    const client = await post()
    await expect.poll(() => received.length).toBe(1)
    // No timeout can close the connection now.
    vi.useFakeTimers({ toFake: ['setTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    client.reset()
    await received[0].closed
    expect(received[0].response.writableEnded).toBe(false)
  })
})
