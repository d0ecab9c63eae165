import {
  bytes,
  duration,
  flag,
  optionalFlag,
  integer,
  number,
} from '#io/config/schema/number-fields.ts'
import { list, section, type ConfigOf } from '#io/config/schema/section.ts'
import { address, url } from '#io/config/schema/text-fields.ts'
import { connectionLimitFields, cidrList, trustedHopsField } from '#io/net/limits/settings.ts'
import { serverTlsSection, unusedClientTlsSection } from '#io/net/tls/settings.ts'
import { hostName } from '#io/net/http/host-settings.ts'
import { allowedOrigins } from '#io/net/http/web-page-settings.ts'
import { authSection, tenantItems, validateTenants } from '#io/auth/settings.ts'

/** Limits on upstream port connections and on tunnels. */
const limitsSection = section(
  {
    ...connectionLimitFields,
    maxTunnels: integer({
      default: 50_000,
      min: 0,
      reload: 'workers',
      help:
        'Maximum concurrent tunnels. Further listeners get a ' +
        '503 and retry. 0 disables the limit.',
    }),
    maxTunnelsPerAddress: integer({
      default: 4_096,
      min: 0,
      reload: 'workers',
      help:
        'Maximum concurrent tunnels from one address. Further listeners get a 429 and retry. ' +
        '0 disables the limit.',
    }),
    floodBanMs: duration({
      default: '10s',
      reload: true,
      help:
        'How long to ban a client IP that floods the port. A banned client gets no response. ' +
        'Each of these counts as a flood: a stream of empty frames on a tunnel; request ' +
        'headers that never end; more than 20 requests in one second that are not HTTP or ' +
        'have oversized headers; more than 100 invalid tokens in one second. If the flood ' +
        'continues, the ban grows to at most eight times this duration. 0 disables bans.',
    }),
    handshakeTimeoutMs: duration({
      default: '10s',
      min: '100ms',
      reload: 'workers',
      help: 'How long a new connection may take to send its tunnel handshake request.',
    }),
    maxKeepAliveMs: duration({
      default: '5m',
      min: '5s',
      max: '1h',
      reload: 'workers',
      help:
        "Upper limit for an agent's connect.keep_alive. An idle agent that loses its network " +
        "can appear online for this long. Keep it below your load balancer's idle timeout.",
    }),
    maxMessageBytes: bytes({
      default: '1MiB',
      min: 524_288,
      max: 1_073_741_824,
      reload: 'workers',
      help: 'Maximum size of a WebSocket message from a listener.',
    }),
    maxStreamsPerTunnel: integer({
      default: 10_000,
      min: 1,
      max: 1_000_000,
      reload: 'workers',
      help:
        'Maximum concurrent requests and connections per tunnel. Excess requests are sent to ' +
        'another upstream.',
    }),
    maxUnackedStreams: integer({
      default: 256,
      min: 1,
      max: 65_536,
      reload: 'workers',
      help:
        'Maximum number of streams per tunnel that may be waiting for the listener to accept ' +
        'them. Listeners of the Go implementation reset new streams once 256 are waiting.',
    }),
    maxBufferedBytes: bytes({
      default: '256MiB',
      min: 1_048_576,
      reload: 'workers',
      help:
        'Maximum response bytes that a tunnel may buffer for slow clients. If the limit is ' +
        'exceeded, Piko finds the client with the most buffered data and resets its streams.',
    }),
  },
  { help: 'Connection and tunnel limits.' },
)

export type UpstreamLimits = ConfigOf<typeof limitsSection>

const rebalanceSection = section(
  {
    threshold: number({
      default: 0,
      min: 0,
      help:
        'Rebalancing threshold. A node moves upstreams to other nodes when it has this much ' +
        'more than the average live node: 0.2 means 20% more upstreams. 0 disables ' +
        'rebalancing.',
    }),
    shedRate: number({
      default: 0.005,
      min: 0,
      max: 1,
      help:
        'How many upstreams a node moves to other nodes per second when rebalancing, as a ' +
        'fraction of the average number of upstreams per node.',
    }),
    minConns: integer({
      default: 50,
      min: 0,
      help: 'Minimum number of upstreams that a node must have before it moves any to other nodes.',
    }),
  },
  { help: 'Rebalancing of upstreams after a node or worker joins.' },
)

const enrollmentSection = section(
  {
    tokenLifetimeMs: duration({
      default: '1h',
      min: '2s',
      max: '24h',
      reload: true,
      help: "Lifetime of an enrolled agent's token. Agents renew it over their tunnels.",
    }),
  },
  { help: 'Settings for agents that enroll with a join key.' },
)

export const upstreamSection = section(
  {
    bindAddr: address({
      ifEmpty: 'deliberate',
      basic: true,
      default: ':8001',
      help: 'Address that listeners connect to.',
    }),
    advertiseAddr: address({
      ifEmpty: 'harmless',
      help:
        'Unused, because other nodes never connect to this port. Accepted for compatibility ' +
        'with the Go implementation of Piko.',
    }),
    publicUrl: url({
      ifEmpty: 'harmless',
      reload: true,
      help:
        'URL at which agents reach the upstream ports. The dashboard uses it in the commands ' +
        'it shows.',
    }),
    formerHosts: list({
      ifEmpty: 'harmless',
      reload: true,
      of: hostName({ ifEmpty: 'refused', help: 'A host name.' }),
      help:
        'Previous host names of upstream.public_url. Agents and CLI logins that still use them ' +
        'are accepted, and tls.acme keeps renewing their certificates.',
    }),
    shareProxyPort: flag({
      reload: true,
      help:
        'Whether agents may also connect through the proxy port, using the host name in ' +
        "upstream.public_url. The upstream port's authentication and limits still apply to " +
        'them. Requires a JWT key for the upstream port. Cannot be combined with ' +
        'upstream.tls.client_cas.',
    }),
    trustedProxies: cidrList({
      ifEmpty: 'harmless',
      reload: true,
      help:
        'Addresses or CIDR ranges (10.0.0.0/8) of the load balancers in front of this port. ' +
        "Piko reads an agent's IP from the X-Forwarded-For header that they send. For agents " +
        'that connect through the proxy port, proxy.trusted_proxies and proxy.trusted_hops ' +
        'apply instead.',
    }),
    trustedHops: trustedHopsField,
    allowedOrigins: allowedOrigins('register as upstreams here'),
    tls: serverTlsSection(unusedClientTlsSection('nodes never connect to this port'), {
      reload: 'workers',
    }),
    limits: limitsSection,
    auth: authSection,
    tenants: tenantItems,
    tenantNamespaces: optionalFlag({
      implied: true,
      help:
        'Whether each tenant has its own endpoint namespace. If disabled, all tenants share ' +
        "one namespace, as in the Go implementation of Piko. One tenant's agents can then " +
        "listen on another tenant's endpoints.",
    }),
    enrollment: enrollmentSection,
    rebalance: rebalanceSection,
  },
  {
    help: 'The port on which agents and SDK programs open tunnels.',
    check: ({ tenants }) => validateTenants(tenants),
  },
)
