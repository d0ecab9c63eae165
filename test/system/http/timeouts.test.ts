import { expect, onTestFinished, test, vi } from 'vitest'
import { HttpExchange } from '#server/proxy/exchange/http-exchange.ts'
import { send } from '../../support/http/http-client.ts'
import { startMember, waitForEndpoint } from '../../support/piko/cluster.ts'
import { agentOfConfig, pikoWithRawService } from '../../support/piko/piko.ts'

test("an agent gets a notice on connecting if its timeout exceeds the node's proxy.timeout", async () => {
  const { piko } = await pikoWithRawService({ serverFlags: ['--proxy.timeout', '30s'] })
  await piko.agent.log.logged('notice of a node')
  expect(JSON.stringify(piko.agent.log.everything())).toMatch(/of 2m.*504 after 30s/)
})

test.each([
  [{}, 120_000],
  [{ protocol: 'tcp' }, 10_000],
  [{ protocol: 'tls', timeout: '2m' }, 120_000],
])('a listener with %j has a timeout of %i ms', (settings, timeoutMs) => {
  const address = { host: '127.0.0.1', port: 1 }
  const { listeners } = agentOfConfig(address, address, { endpointIds: ['e'], settings })
  expect(listeners).toMatchObject([{ timeoutMs }])
})

test("an upload's progress reaches the response timeout, also on a node that relays it", async () => {
  const { piko, service } = await pikoWithRawService({ serverFlags: ['--cluster.node-id=n1'] })
  const { addresses } = piko.node
  const other = await startMember('n2', [`--cluster.join=127.0.0.1:${addresses.gossip.port}`])
  await waitForEndpoint(other, 'n1')
  const onCredit = vi.spyOn(HttpExchange.prototype, 'onCredit')
  onTestFinished(() => onCredit.mockRestore())
  for (const proxy of [addresses.proxy, other.addresses.proxy]) {
    onCredit.mockClear()
    const response = send(proxy, { method: 'POST' }, Buffer.alloc(1024 * 1024))
    const peer = await service.connection()
    await peer.message()
    expect(onCredit).toHaveBeenCalled()
    peer.send('HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n')
    expect((await response).status).toBe(204)
  }
})
