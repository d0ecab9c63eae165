import type { ServerConfig } from '../settings.ts'
import type { HostPort } from '#std/host-port.ts'

/** Returns the addresses of a node's ports that support systemd socket activation. */
export function getActivatedAddresses({ proxy, upstream }: ServerConfig): HostPort[] {
  return [proxy.bindAddr, upstream.bindAddr, ...(proxy.redirectAddr ? [proxy.redirectAddr] : [])]
}
