import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { startMember } from '../../support/piko/cluster.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { startTcpAgent } from '../../support/piko/piko.ts'

test('an agent that can reach only one of two nodes keeps one tunnel, and does not log that it is stopping', async () => {
  const first = await startMember('n1')
  const flags = ['--connect.tunnels', '2']
  const { log } = await startTcpAgent(first.addresses.upstream, { port: 1 }, { flags })
  await first.log.logged('upstream connected')
  // The first node asks the agent to dial again, and it begins to search for the second.
  await startMember('n2', [`--cluster.join=${formatHostPort(first.addresses.gossip)}`])
  // From its third dial on, it offers to hold further tunnels.
  await eventually(() => expect(log.count('disconnected')).toBeGreaterThan(10))
  const open = first.log.count('upstream connected') - first.log.count('upstream disconnected')
  expect({ open, log: JSON.stringify(log.everything()) }).toEqual({
    open: 1,
    log: expect.not.stringContaining('stopping'),
  })
})
