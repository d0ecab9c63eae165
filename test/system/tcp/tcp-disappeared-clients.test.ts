import { describe, expect, onTestFinished, test } from 'vitest'
import { waitForEndpoint, startBalancer, startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import type { LogWatch } from '../../support/piko/log-watch.ts'
import { dialPort, ENDPOINT, startAgent, startTcpAgent } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { PLACEMENTS, startForward, tcpPiko } from '../../support/piko/tcp.ts'

/**
 * A client that closed its socket looks like one that ended its direction: a service that never
 * writes keeps such a connection open on every hop. A program that stops does not wait for it.
 */

const PATIENT = ['--grace-period', '1m', '--shutdown.delay', '0s']

/** Sends a word through a forward at `edge` and closes; resolves when the service knows both. */
async function comeAndGo(edge: ClusterMember['addresses'], service: RawService): Promise<void> {
  const { address } = await startForward(edge.proxy)
  const client = await dialPort(address)
  client.send('last words')
  const peer = await service.connection()
  await peer.until('last words')
  client.socket.destroy()
  expect(await peer.ending()).toBe('end')
}

function cutsOf(log: LogWatch): unknown[] {
  return log.fieldsOf('grace period is over; cutting what is still in flight')
}

test.each(PLACEMENTS)(
  'a stopping node does not wait for an idle TCP connection whose client has closed (%s)',
  async (placement) => {
    const { edge, service } = await tcpPiko(placement, [], PATIENT)
    await comeAndGo(edge.addresses, service)
    await edge.stop()
    expect(cutsOf(edge.log)).toEqual([])
  },
)

test('a stopping agent does not wait for an idle TCP connection whose client has closed', async () => {
  const { edge, agent, service } = await tcpPiko('one node', ['--grace-period', '1m'])
  await comeAndGo(edge.addresses, service)
  await agent.stop()
  expect(cutsOf(agent.log)).toEqual([])
})

test('a stopping node does not wait for an idle relayed TCP connection whose client has closed', async () => {
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  const [owner, edge] = (await startCluster(2, { flags: PATIENT })) as [
    ClusterMember,
    ClusterMember,
  ]
  let listenerNode = owner
  const upstream = await startBalancer(() => [listenerNode.addresses.upstream])
  await startTcpAgent(upstream, service)
  await waitForEndpoint(edge, 'n1')
  await comeAndGo(edge.addresses, service)
  // The agent moves there.
  listenerNode = edge
  await owner.stop()
  expect(cutsOf(owner.log)).toEqual([])
})

const ASK = `GET / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: chat\r\n\r\n'

describe.each(PLACEMENTS)('an upgraded connection whose client has closed, on %s', (placement) => {
  test.each(['edge', 'owner', 'agent'] as const)(
    'the %s shuts down without waiting for the idle service to close',
    async (name) => {
      const service = await RawService.start()
      onTestFinished(async () => service.close())
      const nodes = await startCluster(placement === 'one node' ? 1 : 2, { flags: PATIENT })
      const [owner, edge] = [nodes[0], nodes.at(-1)] as [ClusterMember, ClusterMember]
      let listenerNode = owner
      const upstream = await startBalancer(() => [listenerNode.addresses.upstream])
      const agent = await startAgent(upstream, service, { flags: ['--grace-period', '1m'] })
      await owner.log.logged('upstream connected')
      if (edge !== owner) await waitForEndpoint(edge, owner.id)
      const client = await dialPort(edge.addresses.proxy)
      client.send(ASK + UPGRADE)
      const peer = await service.connection()
      await peer.head()
      peer.send(`HTTP/1.1 101 Switching Protocols\r\n${UPGRADE}`)
      await client.head()
      client.socket.destroy()
      expect(await peer.ending()).toBe('end')
      // The agent moves there when the owner leaves.
      listenerNode = edge
      const program = { edge, owner, agent }[name]
      await program.stop()
      expect(cutsOf(program.log)).toEqual([])
    },
  )
})
