import { describe, expect, onTestFinished, test } from 'vitest'
import type { HostPort } from '../../src/std/host-port.ts'
import { knowsEndpoint, metricOf, startCluster } from '../support/cluster.ts'
import type { ClusterMember } from '../support/cluster.ts'
import { BODY_CASES } from '../support/exchanges/body-cases.ts'
import type { Open } from '../support/exchanges/exchange-case.ts'
import { CLIENTS, type OpenExchange } from '../support/exchanges/exchange-client.ts'
import { HEAD_CASES } from '../support/exchanges/head-cases.ts'
import { startAgent } from '../support/piko.ts'
import { RawService } from '../support/raw-service.ts'

/**
 * What passes between a client and a service, for both protocols of clients, on the node of the
 * service and through another one.
 */

/** Tries each case on a node. A failure names its case. */
async function tryAll(open: OpenExchange, service: RawService): Promise<void> {
  const opened: Open = async (method, headers = {}, path = '/') => {
    const client = open({ method, path, headers })
    const peer = await service.connection()
    return { client, peer, ...(await peer.head()) }
  }
  for (const [name, run] of Object.entries({ ...HEAD_CASES, ...BODY_CASES })) {
    try {
      await run(opened)
    } catch (cause) {
      throw new Error(`failed: ${name}`, { cause })
    }
  }
}

async function startPlaces(): Promise<{
  service: RawService
  members: readonly ClusterMember[]
  places: Readonly<Record<string, HostPort>>
}> {
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  const members = await startCluster(2)
  const [own, other] = members as [ClusterMember, ClusterMember]
  await startAgent(own.addresses.upstream, service)
  await knowsEndpoint(other, own.id)
  return {
    service,
    members,
    places: { 'own node': own.addresses.proxy, relayed: other.addresses.proxy },
  }
}

describe.each(Object.entries(CLIENTS))('%s', (_name, connect) => {
  test('exchanges pass, on either node', { timeout: 90_000 }, async () => {
    const { service, members, places } = await startPlaces()
    for (const proxy of Object.values(places)) await tryAll(await connect(proxy), service)
    for (const member of members) {
      await expect.poll(async () => metricOf(member, 'piko_proxy_requests_in_flight')).toBe(0)
    }
  })
})
