import { UsageError } from '#io/command/usage.ts'
import { CONTAINER_PORTS } from './node-settings.ts'
import { getNameServerAddress, type InitConfig, isBehindController } from './settings.ts'
import { isWithinDomain } from '#std/host-name.ts'

const COMMON_FLAGS = ['domain', 'share-domain', 'email', 'for', 'dir']
const ACME_FLAGS = ['wildcard', 'acme.directory', 'acme.root-cas']
const ADDRESS_FLAGS = ['proxy.bind-addr', 'proxy.redirect-addr', 'acme.dns.bind-addr']

/** The other flags that each target accepts. A new flag is refused until it is listed here. */
const TARGET_FLAGS = {
  vm: [...ADDRESS_FLAGS, 'acme.dns.hook'],
  compose: [...ADDRESS_FLAGS, 'image'],
  kubernetes: ['image', 'ingress', 'tls-secret', 'gateway', 'trusted-proxies', 'private-proxy'],
} as const satisfies Record<InitConfig['for'], readonly string[]>

/** Throws a UsageError if a flag is missing, or would have no effect. */
export function checkFlags(config: InitConfig, givenFlags: readonly string[]): void {
  const refuse = (names: readonly string[], reason: string): void => {
    const name = givenFlags.find((given) => names.includes(given))
    if (name !== undefined) throw new UsageError(`--${name} ${reason}`)
  }
  const accepted = new Set([...COMMON_FLAGS, ...ACME_FLAGS, ...TARGET_FLAGS[config.for]])
  refuse(
    givenFlags.filter((name) => !accepted.has(name)),
    `does not apply to --for ${config.for}`,
  )
  // An unset shell variable must not turn an internal Ingress into a public load balancer.
  const { image, ingress, gateway, tlsSecret } = config
  for (const [name, value] of Object.entries({
    image,
    ingress,
    gateway,
    'tls-secret': tlsSecret,
    'share-domain': config.shareDomain,
  })) {
    if (value === '') refuse([name], 'must not be empty')
  }
  if (ingress === '') refuse(['tls-secret'], 'requires --ingress')
  else refuse(['gateway'], 'cannot be combined with --ingress')
  if (config.privateProxy) {
    refuse(
      ['wildcard', 'share-domain'],
      'does not apply to --private-proxy: endpoints have no public host names',
    )
  }
  if (isBehindController(config)) {
    refuse(ACME_FLAGS, 'does not apply to --ingress or --gateway: Piko orders no certificates')
    checkTrustedProxies(config.trustedProxies)
  } else {
    refuse(['trusted-proxies'], 'requires --ingress or --gateway')
    checkAcme(config)
  }
  if (isWithinDomain(config.domain.toLowerCase(), config.shareDomain.toLowerCase()))
    refuse(['share-domain'], 'must not contain --domain; use a separately registered domain')
  if (config.for === 'compose') checkPublishedPorts(config)
}

function checkTrustedProxies(ranges: readonly string[]): void {
  if (ranges.length === 0) {
    throw new UsageError(
      '--trusted-proxies is required with --ingress or --gateway, or Piko would see neither ' +
        "HTTPS nor client IPs; pass the CIDR range of the controller's pods, whose addresses " +
        '"kubectl get pods --all-namespaces --output wide" shows',
    )
  }
  if (ranges.some((range) => /\/0+$/.test(range))) {
    throw new UsageError(
      "--trusted-proxies must not cover all addresses; pass the range of the controller's pods",
    )
  }
}

function checkAcme(config: InitConfig): void {
  if (config.email === '') {
    throw new UsageError('missing email; pass --email with a contact for the certificate authority')
  }
  if (config.acme.dns.hook !== '' && getNameServerAddress(config) !== undefined) {
    throw new UsageError(
      'use --wildcard or --acme.dns.hook, not both: either one obtains the wildcard certificate',
    )
  }
}

/** Docker would report a port that is published twice only when the container starts. */
function checkPublishedPorts(config: InitConfig): void {
  const published = [
    { name: 'the admin port', host: '127.0.0.1', port: CONTAINER_PORTS.admin as number },
  ]
  for (const [name, address] of Object.entries({
    '--proxy.bind-addr': config.proxy.bindAddr,
    '--proxy.redirect-addr': config.proxy.redirectAddr,
    '--acme.dns.bind-addr': getNameServerAddress(config),
  })) {
    if (address === undefined || address.port === 0) continue
    const conflict = published.find(
      ({ host, port }) =>
        port === address.port && (host === address.host || host === '' || address.host === ''),
    )
    if (conflict !== undefined)
      throw new UsageError(`${name} and ${conflict.name} cannot both use port ${address.port}`)
    published.push({ name, ...address })
  }
}
