import { SecretText } from '../../config/schema/secret-text.ts'
import { bufferedBytesMax } from '../limits/settings.ts'
import type { ServerConfig } from '../settings.ts'

/**
 * The settings of one of `count` workers. What the primary process limits itself has no limit in a
 * worker; other limits of the whole node are divided. `isText`: the log of the node is text.
 */
export function workerSettings(config: ServerConfig, count: number, isText: boolean): ServerConfig {
  const { proxy, upstream, cluster, limits, log } = config
  const share = (limit: number): number => Math.ceil(limit / count)
  return {
    ...config,
    proxy: { ...proxy, limits: { ...proxy.limits, maxConnections: 0 } },
    upstream: {
      ...upstream,
      limits: {
        ...upstream.limits,
        // The primary process does not know which connections of the proxy port are tunnels.
        maxConnections: upstream.shareProxyPort ? share(upstream.limits.maxConnections) : 0,
        maxTunnels: share(upstream.limits.maxTunnels),
      },
    },
    cluster: {
      ...cluster,
      gossip: { ...cluster.gossip, maxConnections: share(cluster.gossip.maxConnections) },
    },
    limits: { ...limits, maxBufferedBytes: share(bufferedBytesMax(limits.maxBufferedBytes)) },
    log: { ...log, format: isText ? 'text' : 'json' },
    // The primary process has the state of the node.
    stateDir: '',
    stateUrl: new SecretText(''),
  }
}
