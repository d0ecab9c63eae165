import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { SMALL_BODY_BYTES } from '#io/mux/buffer-budget.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import { detectResets } from '#io/net/socket/detect-resets.ts'
import { openRequest, responseTo, send } from '../../support/http/http-client.ts'
import {
  dialPort,
  ENDPOINT,
  pikoWithHttpService,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { startForward } from '../../support/piko/tcp.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

const BODY = Buffer.alloc(32 * 2 ** 20)

/** The service responds with as many bytes as the path says. */
async function startSized(serverFlags = []) {
  const respond = (request, response) =>
    request.resume().on('end', () => response.end(BODY.subarray(0, Number(request.url.slice(1)))))
  return (await pikoWithHttpService(respond, { serverFlags })).piko.node
}

async function expectOnlySmallRequests({ proxy }, error) {
  const post = async (size) => send(proxy, { method: 'POST', path: '/0' }, BODY.subarray(0, size))
  for (const { status, headers, body } of [
    await send(proxy, { path: `/${SMALL_BODY_BYTES + 1}` }),
    await post(SMALL_BODY_BYTES + 1),
    await send(proxy, { path: '/0', headers: { connection: 'upgrade', upgrade: 'websocket' } }),
  ])
    expect([status, headers['retry-after'], JSON.parse(body).error]).toEqual([503, '5', error])
  expect((await send(proxy, { path: `/${SMALL_BODY_BYTES}` })).status).toBe(200)
  expect((await post(SMALL_BODY_BYTES)).status).toBe(200)
  // The service has acted on a POST, so its response is never replaced.
  expect((await send(proxy, { method: 'POST', path: `/${SMALL_BODY_BYTES + 1}` })).status).toBe(200)
}

test('an agent that is low on memory refuses transfers, serves small requests, and recovers', async () => {
  const { addresses, log } = await startSized()
  const admits = vi.spyOn(CLIENT_BUDGET.memory, 'admitsTransfer').mockReturnValue(false)
  await expectOnlySmallRequests(addresses, 'the agent is low on memory').finally(() =>
    admits.mockRestore(),
  )
  const status = async () => (await runPiko(`status ${atNode({ addresses })}`)).stdout
  await expect.poll(status).toContain('an agent that is low on memory')
  await log.entry('request', (fields) =>
    JSON.stringify(fields).includes('the agent is low on memory'),
  )
  expect((await send(addresses.proxy, { path: '/1000000' })).status).toBe(200)
})

test.each([true, false])(
  'a node reports a TCP connection that its agent refused (resumable: %s)',
  async (resumes) => {
    const { addresses, log } = await startServer()
    await startTcpAgent(addresses.upstream, addresses.admin, {
      flags: [`--stream.resume=${resumes}`],
    })
    await log.logged('upstream connected')
    const admit = vi.spyOn(CLIENT_BUDGET, 'admitTransfer')
    onTestFinished(() => admit.mockRestore())
    // The forward shares this process's budget, and names its port.
    admit.mockImplementation((client) => client.startsWith('port '))
    await dialPort((await startForward(addresses.proxy)).address)
    await log.entry('limit exceeded', ({ limit }) => limit === 'agent_memory')
    // An unnamed client would be judged by the whole budget.
    expect(admit).not.toHaveBeenCalledWith('')
  },
)

test('a node with full buffers refuses a download, and says why', async () => {
  const { addresses, log } = await startSized(['--limits.max-buffered-bytes=1MiB'])
  let response
  do {
    const request = openRequest(addresses.proxy, { path: `/${BODY.length}` }).end()
    onTestFinished(() => void request.destroy())
    response = (await responseTo(request)).on('error', () => {})
  } while (response.statusCode === 200)
  expect([response.statusCode, response.headers['retry-after']]).toEqual([503, '5'])
  expect((await send(addresses.proxy, { path: '/100' })).status).toBe(200)
  await log.entry('limit exceeded', ({ limit }) => limit === 'memory')
  const argv = ['status', `--server.url=http://127.0.0.1:${addresses.admin.port}`]
  await expect.poll(async () => (await runPiko(argv)).stdout).toContain('is low on memory')
})

test('an evicted response is reset, so that the kernel drops its unsent data too', async () => {
  const { addresses, log } = await startSized(['--limits.max-buffered-bytes=1MiB'])
  // The response to a POST is never refused.
  const head = `POST /${BODY.length} HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n\r\n`
  const sockets = Array.from({ length: 64 }, () => connect(addresses.proxy).on('error', () => {}))
  onTestFinished(() => sockets.forEach((socket) => socket.destroy()))
  const reset = Promise.race(sockets.map(async (socket) => once(socket, 'error')))
  for (const socket of sockets) {
    detectResets(socket)
    socket.write(head)
  }
  await log.entry('limit exceeded', ({ limit }) => limit === 'limits.max_buffered_bytes')
  for (const socket of sockets) socket.resume()
  expect(await reset).toMatchObject([{ code: 'ECONNRESET' }])
})
