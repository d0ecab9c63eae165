import {
  formatHostPort,
  type HostPort,
  isLoopback,
  isReachableAtLocalhost,
  isWildcardAddress,
  toDialAddress,
} from '#std/host-port.ts'

/**
 * Returns the URL at which this machine reaches a port. `certifiedHosts` lists the hosts in the
 * port's certificates, and is undefined without TLS. A host that passes verification is preferred.
 */
export function buildPortUrl(
  address: HostPort,
  certifiedHosts: readonly string[] | undefined,
): string {
  const local = toDialAddress(address)
  if (certifiedHosts === undefined) return `http://${formatHostPort(local)}`
  const candidates = [
    local.host,
    ...(isReachableAtLocalhost(address.host) ? ['localhost'] : []),
    ...(isWildcardAddress(address.host) ? ['127.0.0.1'] : []),
    // A public name does not lead to a port on loopback.
    ...(isLoopback(address.host) ? [] : certifiedHosts.filter(isPublicHost)),
  ]
  const host = candidates.find((candidate) => certifiedHosts.includes(candidate)) ?? local.host
  return `https://${formatHostPort({ host, port: address.port })}`
}

function isPublicHost(host: string): boolean {
  return !isLoopback(host) && !host.startsWith('*')
}
