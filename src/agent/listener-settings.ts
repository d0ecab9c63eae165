import { AFFINITY_MODES, parseAffinityMode } from '../protocol/affinity-mode.ts'
import { DEFAULT_BALANCING, PRIORITY_MAX, WEIGHT_MAX } from '../protocol/listener-balancing.ts'
import { duration, flag, integer } from '../config/schema/number-fields.ts'
import { type Diagnostic, list, section } from '../config/schema/section.ts'
import { CLAIMED_HOSTS_MAX } from '../protocol/claimed-hosts.ts'
import { choice, text } from '../config/schema/text-fields.ts'
import { AGENT_TIMEOUT_MS } from '../http1/response-timeout.ts'
import { accessLogSection, connectionLogSection } from '../log/access-log-settings.ts'
import { labelList } from '../net/label-settings.ts'
import { ALLOW_ENTRY_SYNTAX } from '../net/limits/allow-list.ts'
import { allowList } from '../net/limits/allow-settings.ts'
import { hostPattern } from '../net/http/host-settings.ts'
import { DIAL_TIMEOUT_MS } from '../net/socket/dial-failure.ts'
import { endpointIdField } from '../net/connect-settings.ts'
import { clientTlsSection } from '../net/tls/settings.ts'
import { isHealthPath } from '../net/pool/health-check.ts'
import { rewriteFields } from './rewrite-settings.ts'
import {
  isTcpServiceAddress,
  parseServiceAddress,
  SERVICE_ADDRESS_FORMS,
  TCP_SERVICE_ADDRESS_FORMS,
} from './service/service-address.ts'

/** Settings for connections to the service, shared by `agent http` flags and YAML listeners. */
const httpClientSection = section({
  keepAliveTimeoutMs: duration({
    default: '30s',
    help: 'Interval between TCP keep-alive probes on connections to the service. 0 disables them.',
  }),
  idleConnTimeoutMs: duration({
    default: '90s',
    help: 'How long an idle connection to the service is kept open for reuse.',
  }),
  maxIdleConns: integer({
    default: 1_000,
    min: -1,
    help: 'Maximum number of idle connections to keep open. -1 means unlimited.',
  }),
  maxConnAgeMs: duration({
    default: '5m',
    help:
      'Maximum age of a connection to the service before it is replaced, reduced by up to ' +
      '20% of random jitter. New connections resolve the service’s host name again. 0 means ' +
      'no limit.',
  }),
  reuseConnections: choice(['all', 'idempotent', 'none'], {
    default: 'all',
    help:
      'Which requests may reuse a connection. idempotent: a POST opens a new connection, for ' +
      'services that close idle connections without warning. none: every request opens a new ' +
      'connection.',
  }),
  http2: choice(['auto', 'on', 'off'], {
    default: 'auto',
    help:
      'When to use HTTP/2 to the service. auto: for an h2c:// address, and for an https ' +
      'service that does not offer HTTP/1.1 or when the request requires HTTP/2, as gRPC ' +
      'does. on: for all requests, even without TLS. Upgrades such as WebSocket and NTLM ' +
      'authentication always use HTTP/1.1.',
  }),
  disableCompression: flag({
    help:
      'Has no effect; accepted for compatibility with the Go Piko. Piko forwards the ' +
      'client’s Accept-Encoding header and never adds one.',
  }),
})

const hostsSetting = list({
  ifEmpty: 'harmless',
  of: hostPattern({ ifEmpty: 'harmless', help: 'A host.' }),
  help:
    'Custom domains for the endpoint: app.customer.com, or *.customer.com for all direct ' +
    'subdomains. The token must allow them (piko.hosts).',
  check: (hosts) =>
    hosts.length > CLAIMED_HOSTS_MAX ? `more than ${CLAIMED_HOSTS_MAX} hosts` : undefined,
})

const affinitySetting = text({
  ifEmpty: 'harmless',
  default: 'none',
  allowed: AFFINITY_MODES,
  help:
    'Session affinity when several agents serve the endpoint: requests from the same client, ' +
    'with the same header value, or in the same session stay with this agent. A ' +
    'proxy.affinity rule on the nodes overrides this.',
  check: (mode) => (parseAffinityMode(mode) === undefined ? 'unsupported affinity' : undefined),
})

/** TCP connections have no headers or cookies, so affinity can only use the client IP. */
const tcpAffinity = choice(['none', 'client'], {
  help:
    'client: when several agents serve the endpoint, all connections from one client IP stay ' +
    'with this agent.',
})

const balancingFields = {
  weight: integer({
    default: DEFAULT_BALANCING.weight,
    min: 0,
    max: WEIGHT_MAX,
    help:
      'This agent’s share of requests, relative to the other agents that serve the endpoint. ' +
      'With 0 it gets requests only if no other agent is available.',
  }),
  priority: integer({
    default: DEFAULT_BALANCING.priority,
    min: 1,
    max: PRIORITY_MAX,
    help:
      'Failover priority. Agents with a higher number get requests only while all agents ' +
      'with a lower number are unreachable. Use 2 for a standby.',
  }),
  labels: labelList({
    help:
      'Labels for the agent, such as version=canary. They appear in the nodes’ logs and API, ' +
      'and proxy.routes rules on the nodes select agents by label.',
  }),
}

/** Settings for an HTTP listener. */
export const listenerFields = {
  hosts: hostsSetting,
  affinity: affinitySetting,
  ...balancingFields,
  timeoutMs: duration({
    basic: true,
    default: `${AGENT_TIMEOUT_MS}ms`,
    required: true,
    help:
      'Timeout for the service to start its response, measured from the last request byte it ' +
      'accepted. On timeout the client gets a 504. If left at the default, a grpc-timeout of ' +
      'up to 1h extends it. For tcp and tls listeners this is the connect timeout, 10s by ' +
      'default.',
  }),
  ...rewriteFields,
  health: section({
    path: text({
      ifEmpty: 'harmless',
      allowed: 'a path such as /healthz',
      help:
        'Health check path, which the agent requests from the service every 10s. While the ' +
        'response status is not between 200 and 399, requests go to other agents or get a ' +
        '502.',
      check: (path) => (path === '' || isHealthPath(path) ? undefined : 'invalid health path'),
    }),
  }),
  accessLog: accessLogSection,
  httpClient: httpClientSection,
  tls: clientTlsSection('an https service'),
}

const proxyProtocol = choice(['none', 'v2'], {
  help:
    'v2: start each connection to the service with a PROXY protocol v2 header that carries ' +
    'the client’s address. The service must expect the header.',
})

const servesHttp = flag({
  help:
    'Marks the service of a tcp listener as a web server that clients reach by the ' +
    'endpoint’s host name. Nodes with tls.acme then obtain a certificate for that name.',
})

const PROXY_PROTOCOL_NOT_FOR_HTTP =
  'proxy protocol is for tcp and tls listeners: http services get X-Forwarded-For'

const allowSetting = allowList({
  ifEmpty: 'harmless',
  basic: true,
  help:
    `Allowlist of the targets that a network’s agent may connect to: ${ALLOW_ENTRY_SYNTAX}. ` +
    'Loopback and link-local addresses are allowed only by an entry inside those ranges.',
})

const withholdAllow = flag({
  help:
    'Hides the allow entries from the nodes, which otherwise show them in the API and ' +
    'dashboard. A client can still tell whether the target it requests is allowed.',
})

type ListenerDestination = { readonly [Key in 'protocol' | 'addr' | 'proxyProtocol']: string } & {
  readonly [Key in 'allow' | 'hosts']: readonly string[]
}

/**
 * Checks that a network listener uses `allow` and every other listener uses `addr`. An empty
 * `allow` is valid: rejecting the file would keep the last entry active after it was removed.
 */
function* validateDestination(listener: ListenerDestination): Generator<Diagnostic> {
  const { protocol, addr, allow, hosts, proxyProtocol: proxyProtocolMode } = listener
  if (protocol !== 'network') {
    if (addr === '') yield { at: 'addr', text: 'missing addr' }
    if (allow.length > 0) yield { at: 'allow', text: 'allow is only for network listeners' }
    return
  }
  const unsupported = {
    addr: addr !== '',
    hosts: hosts.length > 0,
    proxy_protocol: proxyProtocolMode !== 'none',
  }
  for (const [at, isSet] of Object.entries(unsupported)) {
    if (isSet) yield { at, text: `${at} is not supported for network listeners` }
  }
}

function validateAddr(addr: string): string | undefined {
  if (addr === '' || parseServiceAddress(addr) !== undefined) return undefined
  if (addr.startsWith('unix:'))
    return 'invalid addr: a socket needs an absolute path of up to 107 bytes'
  const lacksPort = /\D/.test(addr) && parseServiceAddress(`${addr}:1`) !== undefined
  return lacksPort ? `invalid addr: the port is missing, as in ${addr}:3000` : 'invalid addr'
}

/** A listener in the agent's configuration file. */
export const listenerSection = section(
  {
    endpointId: endpointIdField('Endpoint to register.'),
    addr: text({
      ifEmpty: 'harmless',
      help:
        `Service to forward to: ${SERVICE_ADDRESS_FORMS}. URLs are for HTTP only. ` +
        'Required, except for a network.',
      allowed: SERVICE_ADDRESS_FORMS,
      check: validateAddr,
    }),
    protocol: choice(['http', 'tcp', 'tls', 'network'], {
      default: 'http',
      help:
        'Protocol of the service. tcp forwards the bytes of any protocol unchanged. tls does ' +
        'the same, and clients need no Piko software: nodes with proxy.tls.passthrough route ' +
        'by the TLS server name (SNI), and the service holds the certificate. network has no ' +
        'addr: each connection specifies its target, which must be in allow.',
    }),
    allow: allowSetting,
    withholdAllow,
    proxyProtocol,
    servesHttp,
    ...listenerFields,
  },
  {
    defaults: ({ protocol }) => (protocol === 'http' ? {} : { timeoutMs: DIAL_TIMEOUT_MS }),
    *check(listener) {
      yield* validateDestination(listener)
      const { protocol, addr, affinity, proxyProtocol: proxyProtocolMode, ...http } = listener
      if (listener.servesHttp && protocol !== 'tcp') {
        yield { at: 'servesHttp', text: 'serves_http is for tcp listeners' }
      }
      if (listener.withholdAllow && protocol !== 'network') {
        yield { at: 'withholdAllow', text: 'withhold_allow is for network listeners' }
      }
      if (protocol === 'http') {
        if (proxyProtocolMode !== 'none')
          yield { at: 'proxyProtocol', text: PROXY_PROTOCOL_NOT_FOR_HTTP }
        return
      }
      const hasRules = (rules: object): boolean => Object.values(rules).flat().length > 0
      const httpOnly = {
        host_header: http.hostHeader !== 'preserve',
        request_headers: hasRules(http.requestHeaders),
        response_headers: hasRules(http.responseHeaders),
        health: http.health.path !== '',
      }
      for (const [at, isSet] of Object.entries(httpOnly)) {
        if (isSet) yield { at, text: `${at} is for http listeners` }
      }
      if (addr !== '' && !isTcpServiceAddress(addr)) {
        yield { at: 'addr', text: `invalid addr for ${protocol}: use ${TCP_SERVICE_ADDRESS_FORMS}` }
      }
      if (!tcpAffinity.choices?.includes(affinity)) {
        yield { at: 'affinity', text: `affinity of a ${protocol} listener must be none or client` }
      }
    },
  },
)

/** Settings for a TCP listener. */
export const tcpListenerFields = {
  hosts: hostsSetting,
  timeoutMs: duration({
    basic: true,
    default: `${DIAL_TIMEOUT_MS}ms`,
    required: true,
    help: 'Timeout for connecting to the service. Established connections have no time limit.',
  }),
  affinity: tcpAffinity,
  ...balancingFields,
  proxyProtocol,
  servesHttp,
  accessLog: connectionLogSection,
}

/** Settings for a network listener. */
export const networkListenerFields = {
  allow: allowSetting,
  withholdAllow,
  timeoutMs: tcpListenerFields.timeoutMs,
  affinity: tcpAffinity,
  ...balancingFields,
  accessLog: connectionLogSection,
}
