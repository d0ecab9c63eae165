import { onTestFinished } from 'vitest'
import { endpointKey } from '#core/routing-table/node.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { PrimaryComponents } from '#server/node/primary-components.ts'
import { serverConfig } from '#server/settings.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { LogWatch } from './log-watch.ts'

/**
 * Adds a gossip-only node that advertises this many endpoints: `device-0`, `device-1`, …. Closed
 * after the test.
 */
export async function startNodeWithEndpoints(peer: HostPort, endpoints: number): Promise<void> {
  const argv = ['--cluster.node-id', 'large', '--cluster.join', formatHostPort(peer)]
  const { gossipPort, membership } = new PrimaryComponents(
    loadConfig(serverConfig, { argv }),
    new LogWatch(),
  )
  const boundAddress = await gossipPort.listen({ host: '127.0.0.1', port: 0 })
  onTestFinished(async () => gossipPort.close())
  membership.start({ boundAddress, advertised: boundAddress })
  await membership.join()
  for (let i = 0; i < endpoints; i++) {
    membership.advertise(endpointKey(asRouteKey(`device-${i}`)), '1')
  }
}
