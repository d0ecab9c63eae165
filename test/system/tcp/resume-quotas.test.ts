import { expect, onTestFinished, test } from 'vitest'
import { WebSocket } from 'ws'
import { signToken } from '../../support/auth/token-keys.ts'
import { metricOf } from '../../support/piko/cluster.ts'
import { ENDPOINT } from '../../support/piko/piko.ts'
import { endAt } from '../../support/piko/tcp.ts'
import { expectEcho, OLD_KEY, startTenantFixture } from '../../support/piko/tenant-fixture.ts'

const limits = { requests_in_flight: 1 }

/** Opens the TCP route as `sub`. Resolves with the status, or the ticket of a new connection. */
async function openPath({ entry }, sub, ticket?, attempt = 1) {
  const url = `ws://127.0.0.1:${entry.addresses.proxy.port}/_piko/v1/tcp/${ENDPOINT}`
  const headers = {
    authorization: `Bearer ${await signToken(OLD_KEY, { sub })}`,
    'x-piko-tenant-id': 'acme',
    'x-piko-resume': 'true',
    ...(ticket && { 'x-piko-resume-token': `${ticket.address}.${ticket.secret}.${attempt}` }),
  }
  const socket = new WebSocket(ticket ? `${url}~resume` : url, { headers }).on('error', () => {})
  onTestFinished(() => socket.terminate())
  return new Promise((resolve) => {
    socket.on('unexpected-response', (_request, { statusCode }) => resolve(statusCode))
    if (ticket) socket.on('open', () => resolve(101))
    else socket.once('message', (frame) => resolve(JSON.parse(frame.subarray(4, 4 + frame[3]))))
  })
}

const countPaths = async ({ entry }) => metricOf(entry, 'piko_proxy_requests_in_flight')

test.each([1, 2])(
  "through %d nodes, a connection at its tenant's quota takes over from its silent path",
  async (nodeCount) => {
    const fixture = await startTenantFixture({ nodeCount, limits })
    const { client, address } = await fixture.connect()
    for (let i = 0; i < 3; i++) {
      fixture.clientLink.stall()
      fixture.clientLink.resetClients()
      await expectEcho(client)
    }
    expect(await metricOf(fixture.entry, 'piko_tenant_limits_exceeded_total')).toBe(0)
    await expect.poll(async () => countPaths(fixture)).toBe(1)
    expect(await endAt(address)).toBe('reset')
  },
)

test('a ticket gives no slot to another caller, and a guessed one to nobody', async () => {
  const fixture = await startTenantFixture({ limits })
  const ticket = await openPath(fixture, 'ann')
  expect(await openPath(fixture, 'eve', ticket)).toBe(429)
  expect(await openPath(fixture, 'ann', { ...ticket, secret: '0'.repeat(32) })).toBe(429)
  expect(await openPath(fixture, 'ann', ticket)).toBe(101)
})

test('one resume at a time can take over, and a failed one leaves the path open', async () => {
  const fixture = await startTenantFixture({ limits })
  const ticket = await openPath(fixture, 'ann')
  fixture.agentLink.stall()
  const first = openPath(fixture, 'ann', ticket, 1)
  await expect.poll(async () => countPaths(fixture)).toBe(2)
  expect(await openPath(fixture, 'ann', ticket, 2)).toBe(429)
  fixture.agentLink.resume()
  expect(await first).toBe(101)
  expect(await openPath(fixture, 'ann', ticket, 1)).toBe(502)
  await expect.poll(async () => countPaths(fixture)).toBe(1)
  expect(await openPath(fixture, 'ann', ticket, 3)).toBe(101)
})
