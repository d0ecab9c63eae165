import { flag } from '#io/config/schema/number-fields.ts'
import { type ConfigOf, type Diagnostic, items, section } from '#io/config/schema/section.ts'
import { address, text } from '#io/config/schema/text-fields.ts'
import { validateEndpointId } from '#io/net/endpoint-id.ts'
import { cidrList } from '#io/net/limits/settings.ts'

/** The maximum number of ports in `proxy.tcp_port_range`. */
export const RANGE_SIZE_MAX = 10_000

/**
 * The maximum number of ports in `proxy.tcp_ports`, and of ports open at once in
 * `proxy.tcp_port_range`. Each port uses a file descriptor.
 */
export const TCP_PORTS_MAX = 1_000

const PUBLIC_WITH_CIDRS_MESSAGE = 'public admits everybody: use it or networks, not both'

const portSection = section(
  {
    bindAddr: address({ required: true, help: 'Address that clients connect to, such as :5432.' }),
    endpoint: text({ required: true, help: 'Endpoint that receives the connections.' }),
    tenant: text({
      ifEmpty: 'refused',
      help: 'Tenant that owns the endpoint, from upstream.tenants.',
    }),
    networks: cidrList({
      ifEmpty: 'refused',
      help: 'Addresses or CIDR ranges (10.0.0.0/8) that may connect without a token.',
    }),
    public: flag({ help: 'Whether anyone may connect without a token.' }),
  },
  {
    *check({ endpoint, tenant, networks: allowlist, public: isPublic }) {
      const error = validateEndpointId(endpoint, tenant)
      if (error !== undefined) yield { at: 'endpoint', text: error }
      if (isPublic && allowlist.length > 0) yield { at: 'public', text: PUBLIC_WITH_CIDRS_MESSAGE }
    },
  },
)

/** The `proxy.tcp_ports` setting. */
export const tcpPortsSetting = items(portSection, {
  ifEmpty: 'harmless',
  reload: true,
  itemName: { noun: 'endpoint', by: 'endpoint' },
  help:
    'TCP ports for clients such as ssh and psql. Each port forwards to one endpoint. If the ' +
    'endpoint requires a token, set "networks" or "public" on the port.',
})

/** The `proxy.tcp_port_range` setting. */
export const tcpPortRangeSetting = text({
  ifEmpty: 'harmless',
  reload: true,
  allowed: `a range of at most ${RANGE_SIZE_MAX} ports, such as 20000-20999`,
  check: (range) => (range === '' || parsePortRange(range) ? undefined : 'not a port range'),
  help:
    'Port range from which "piko port open" allocates ports. The ports listen on the ' +
    'same IP address as proxy.bind_addr. Use the same range on all nodes.',
})

export interface TcpPortSettings {
  readonly tcpPorts: readonly ConfigOf<typeof portSection>[]
  readonly tcpPortRange: string
}

/** Parses `first-last`. Returns undefined if the range is invalid. */
export function parsePortRange(range: string): { first: number; last: number } | undefined {
  const [, first = 0, last = 0] = /^(\d{1,5})-(\d{1,5})$/.exec(range)?.map(Number) ?? []
  const isValid = first > 0 && first <= last && last <= 65_535 && last - first < RANGE_SIZE_MAX
  return isValid ? { first, last } : undefined
}

export function isInRange(range: string, port: number): boolean {
  const { first = 1, last = 0 } = parsePortRange(range) ?? {}
  return port >= first && port <= last
}

/** Reports too many ports, and ports whose tenant does not exist. */
export function* validateTcpPorts(
  { tcpPorts }: TcpPortSettings,
  tenants: readonly { readonly id: string }[],
): Generator<Diagnostic> {
  if (tcpPorts.length > TCP_PORTS_MAX) {
    yield { at: 'proxy', text: `tcp_ports must have at most ${TCP_PORTS_MAX} ports` }
  }
  for (const { endpoint, tenant } of tcpPorts) {
    if (tenant === '' || tenants.some(({ id }) => id === tenant)) continue
    const message =
      `tcp_ports: the port for ${endpoint} refers to the tenant ${tenant}, which is not in ` +
      'upstream.tenants'
    yield { at: 'proxy', text: message }
  }
}
