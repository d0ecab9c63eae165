import { expect, test } from 'vitest'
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
