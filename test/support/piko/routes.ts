import { onTestFinished } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { waitForEndpoint, startCluster } from './cluster.ts'
import type { ClusterMember } from './cluster.ts'
import { dialPort, startAgent, startServer } from './piko.ts'
import { RawService } from '../http/raw-service.ts'
import { startListener, startNode } from './sdk.ts'
import type { Wire } from '../http/wire.ts'

/**
 * The routes from a client to a service. Each function starts one and returns its proxy address.
 */
export const ROUTES: readonly (readonly [string, (service: RawService) => Promise<HostPort>])[] = [
  [
    'local node',
    async (service) => {
      const node = await startServer()
      await startAgent(node.addresses.upstream, service)
      await node.log.logged('upstream connected')
      return node.addresses.proxy
    },
  ],
  [
    'relayed',
    async (service) => {
      const [owner, other] = (await startCluster(2)) as [ClusterMember, ClusterMember]
      await startAgent(owner.addresses.upstream, service)
      await waitForEndpoint(other, 'n1')
      return other.addresses.proxy
    },
  ],
  [
    'SDK listener',
    async (service) => {
      const { node, url } = await startNode()
      const listener = await startListener(url)
      listener.forwardTo(service.port)
      return node.addresses.proxy
    },
  ],
]

/** Starts a service and a route to it, and connects a client. */
export async function startRoute(
  start: (service: RawService) => Promise<HostPort>,
): Promise<{ client: Wire; service: RawService; proxy: HostPort }> {
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  const proxy = await start(service)
  return { client: await dialPort(proxy), service, proxy }
}
