import { isIP } from 'node:net'
import type { ServerConfig } from '#server/settings.ts'
import { formatHostPort, type HostPort, isLoopback } from '#std/host-port.ts'
import { INSTALL_MARKER } from './unit-file.ts'

export const SOCKET_TEMPLATE_NAME = 'piko-server@.socket'

/**
 * The template for a node's sockets. Each instance is named after its address, so the service's
 * unit alone decides which ports are open, and changing one address leaves the other sockets open.
 */
export const SOCKET_TEMPLATE = `${INSTALL_MARKER}
[Unit]
Description=Piko node port %I
# Stay open while the node restarts, and close when it is stopped.
StopWhenUnneeded=yes
# Bind when the node would, instead of early in the boot, and retry whenever the node does.
DefaultDependencies=no
After=sysinit.target network-online.target
StartLimitIntervalSec=0
# Forget a failed socket once the node no longer uses its address.
CollectMode=inactive-or-failed

[Socket]
ListenStream=%I
BindIPv6Only=both
Backlog=4096
Service=piko-server.service
`

/** Whether a node joins other nodes, or is set up for other nodes to join it. */
export function isClusterNode({ cluster }: ServerConfig): boolean {
  return (
    cluster.join.length > 0 || (cluster.secret.isSet && !isLoopback(cluster.gossip.bindAddr.host))
  )
}

/** Returns the socket unit for an address. systemd can bind neither a host name nor port 0. */
export function getSocketUnit({ host, port }: HostPort): string | undefined {
  if (port === 0 || (host !== '' && isIP(host) === 0)) return undefined
  const address = host === '' ? String(port) : formatHostPort({ host, port })
  const instance = address.replace('[', String.raw`\x5b`).replace(']', String.raw`\x5d`)
  return SOCKET_TEMPLATE_NAME.replace('@', `@${instance}`)
}
