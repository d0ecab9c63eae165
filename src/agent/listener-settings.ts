import { AFFINITY_MODES, parseAffinityMode } from '../protocol/affinity-mode.ts'
import { DEFAULT_SHARE, PRIORITY_MAX, WEIGHT_MAX } from '../protocol/listener-share.ts'
import { duration, flag, integer } from '../config/schema/number-fields.ts'
import { type Diagnostic, list, section } from '../config/schema/section.ts'
import { CLAIMED_HOSTS_MAX } from '../protocol/claimed-hosts.ts'
import { choice, text } from '../config/schema/text-fields.ts'
import { AGENT_TIMEOUT_MS } from '../http1/response-timeout.ts'
import { accessLogSection, connectionLogSection } from '../log/access-log-settings.ts'
import { labelList } from '../net/label-settings.ts'
import { ALLOW_FORMS } from '../net/limits/allow-list.ts'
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

/** Connections to the service; common to the flags of `agent http` and to YAML listeners. */
const httpClientSection = section({
  keepAliveTimeoutMs: duration({
    default: '30s',
    help: 'Interval of TCP keep-alive probes on connections to the service. 0 turns them off.',
  }),
  idleConnTimeoutMs: duration({
    default: '90s',
    help: 'How long a connection to the service is kept for the next request.',
  }),
  maxIdleConns: integer({
    default: 1_000,
    min: -1,
    help: 'How many idle connections are kept; -1 is unlimited.',
  }),
  maxConnAgeMs: duration({
    default: '5m',
    help:
      'How old a connection to the service may become before a new one replaces it, less up to a ' +
      'fifth at random. New connections resolve the service’s name again. 0 is no limit.',
  }),
  reuseConnections: choice(['all', 'idempotent', 'none'], {
    default: 'all',
    help:
      'Which requests may use a connection that has served another request. idempotent: a POST ' +
      'opens a new connection, for services that close connections without notice. none: each ' +
      'request opens a new connection.',
  }),
  http2: choice(['auto', 'on', 'off'], {
    default: 'auto',
    help:
      'Whether requests reach the service over HTTP/2. auto: for an h2c:// address, and for an ' +
      'https service if it offers no HTTP/1.1 or the request needs HTTP/2, as gRPC does. on: all ' +
      'requests, also without TLS. ' +
      'Upgrades such as WebSocket and NTLM logins always use HTTP/1.1.',
  }),
  disableCompression: flag({
    help:
      'Has no effect; accepted for compatibility with the Go Piko. Piko passes on the ' +
      'client’s Accept-Encoding and never adds one.',
  }),
})

const hostsSetting = list({
  ifEmpty: 'harmless',
  of: hostPattern({ ifEmpty: 'harmless', help: 'A host.' }),
  help:
    'Domains of its own for the endpoint: app.customer.com, or *.customer.com for all names ' +
    'directly below. The token has to permit them (piko.hosts).',
  check: (all) =>
    all.length > CLAIMED_HOSTS_MAX ? `hosts are more than ${CLAIMED_HOSTS_MAX}` : undefined,
})

const affinitySetting = text({
  ifEmpty: 'harmless',
  default: 'none',
  allowed: AFFINITY_MODES,
  help:
    'Which requests stay with this agent when several serve the endpoint: those of the same ' +
    'client, with the same value of a header, or of the same session. A rule in proxy.affinity ' +
    'of the nodes overrides this.',
  check: (mode) => (parseAffinityMode(mode) === undefined ? 'unsupported affinity' : undefined),
})

/** TCP connections have neither fields nor cookies. */
const tcpAffinity = choice(['none', 'client'], {
  help:
    'client: all connections of a client address stay with this agent when several serve the ' +
    'endpoint.',
})

const balancingFields = {
  weight: integer({
    default: DEFAULT_SHARE.weight,
    min: 0,
    max: WEIGHT_MAX,
    help:
      'The part of the requests that this agent gets when several serve the endpoint, relative ' +
      'to the others. With 0 it gets none, unless all others are gone.',
  }),
  priority: integer({
    default: DEFAULT_SHARE.priority,
    min: 1,
    max: PRIORITY_MAX,
    help:
      'Agents with a higher number get requests only while all with a lower one are out of ' +
      'reach: 2 for a standby.',
  }),
  labels: labelList({
    help:
      'Labels of the agent, such as version=canary, in the logs and the API of the nodes. Rules ' +
      'in proxy.routes of the nodes choose agents by them.',
  }),
}

/** Settings of a listener for an HTTP service. */
export const listenerFields = {
  hosts: hostsSetting,
  affinity: affinitySetting,
  ...balancingFields,
  timeoutMs: duration({
    basic: true,
    default: `${AGENT_TIMEOUT_MS}ms`,
    required: true,
    help:
      'How long the service may take to begin its response, counted from the last byte of the ' +
      'request that it took; then the client gets a 504. At the default value, a grpc-timeout of ' +
      'up to 1h extends it. For tcp and tls listeners: the time to connect, by default 10s.',
  }),
  ...rewriteFields,
  health: section({
    path: text({
      ifEmpty: 'harmless',
      allowed: 'a path such as /healthz',
      help:
        'Path that the agent asks the service for every 10s. While the response has no status ' +
        'from 200 to 399, requests go to other agents, or get a 502.',
      check: (path) => (path === '' || isHealthPath(path) ? undefined : 'invalid health path'),
    }),
  }),
  accessLog: accessLogSection,
  httpClient: httpClientSection,
  tls: clientTlsSection('an https service'),
}

const proxyProtocol = choice(['none', 'v2'], {
  help:
    'v2: each connection to the service begins with a header of the PROXY protocol, version 2, ' +
    'which names the client. The service has to expect it.',
})

const servesHttp = flag({
  help:
    'The service of a tcp listener is a web server, which clients reach by the host name of the ' +
    'endpoint. Nodes with tls.acme then order a certificate for that name.',
})

const HEADER_FOR_TCP =
  'proxy protocol is for tcp and tls listeners: http services get X-Forwarded-For'

const allowSetting = allowList({
  ifEmpty: 'harmless',
  basic: true,
  help:
    `The targets that the agent of a network connects to, and no others: ${ALLOW_FORMS}. ` +
    'Loopback and link-local addresses need an entry within these networks.',
})

const withholdAllow = flag({
  help:
    'Keeps the entries of allow from the nodes, whose API and dashboard otherwise show them. A ' +
    'client still learns whether the target that it asks for is allowed.',
})

type ListenerPlace = { readonly [Key in 'protocol' | 'addr' | 'proxyProtocol']: string } & {
  readonly [Key in 'allow' | 'hosts']: readonly string[]
}

/**
 * A network has `allow`, every other listener `addr`. An empty `allow` is no mistake: a refused
 * file would leave the last entry in force after it was struck.
 */
function* placeMistakes(listener: ListenerPlace): Generator<Diagnostic> {
  const { protocol, addr, allow, hosts, proxyProtocol: header } = listener
  if (protocol !== 'network') {
    if (addr === '') yield { at: 'addr', text: 'missing addr' }
    if (allow.length > 0) yield { at: 'allow', text: 'allow is for network listeners' }
    return
  }
  const others = { addr: addr !== '', hosts: hosts.length > 0, proxy_protocol: header !== 'none' }
  for (const [at, isSet] of Object.entries(others)) {
    if (isSet) yield { at, text: `${at} is not for network listeners` }
  }
}

function addrMistake(addr: string): string | undefined {
  if (addr === '' || parseServiceAddress(addr) !== undefined) return undefined
  if (addr.startsWith('unix:'))
    return 'invalid addr: a socket needs an absolute path of up to 107 bytes'
  const lacksPort = /\D/.test(addr) && parseServiceAddress(`${addr}:1`) !== undefined
  return lacksPort ? `invalid addr: the port is missing, as in ${addr}:3000` : 'invalid addr'
}

/** A listener in the file of an agent. */
export const listenerSection = section(
  {
    endpointId: endpointIdField('Endpoint to register.'),
    addr: text({
      ifEmpty: 'harmless',
      help:
        `Service to forward to: ${SERVICE_ADDRESS_FORMS}. URLs are for HTTP only. ` +
        'Required, except for a network.',
      allowed: SERVICE_ADDRESS_FORMS,
      check: addrMistake,
    }),
    protocol: choice(['http', 'tcp', 'tls', 'network'], {
      default: 'http',
      help:
        'Protocol of the service. tcp carries the bytes of any protocol unchanged. tls does so, ' +
        'too, and clients need no program of Piko: nodes with proxy.tls.passthrough find the ' +
        'endpoint by the host name that a TLS client asks for. The service has the certificate. ' +
        'network has no addr: each connection names its target, which has to be in allow.',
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
      yield* placeMistakes(listener)
      const { protocol, addr, affinity, proxyProtocol: header, ...http } = listener
      if (listener.servesHttp && protocol !== 'tcp') {
        yield { at: 'servesHttp', text: 'serves_http is for tcp listeners' }
      }
      if (listener.withholdAllow && protocol !== 'network') {
        yield { at: 'withholdAllow', text: 'withhold_allow is for network listeners' }
      }
      if (protocol === 'http') {
        if (header !== 'none') yield { at: 'proxyProtocol', text: HEADER_FOR_TCP }
        return
      }
      const hasRules = (rules: object): boolean => Object.values(rules).flat().length > 0
      const forHttp = {
        host_header: http.hostHeader !== 'preserve',
        request_headers: hasRules(http.requestHeaders),
        response_headers: hasRules(http.responseHeaders),
        health: http.health.path !== '',
      }
      for (const [at, isSet] of Object.entries(forHttp)) {
        if (isSet) yield { at, text: `${at} is for http listeners` }
      }
      if (addr !== '' && !isTcpServiceAddress(addr)) {
        yield { at: 'addr', text: `invalid addr for ${protocol}: use ${TCP_SERVICE_ADDRESS_FORMS}` }
      }
      if (!tcpAffinity.choices?.includes(affinity)) {
        yield { at: 'affinity', text: `affinity of a ${protocol} listener is not none or client` }
      }
    },
  },
)

/** Settings of a listener for a TCP service. */
export const tcpListenerFields = {
  hosts: hostsSetting,
  timeoutMs: duration({
    basic: true,
    default: `${DIAL_TIMEOUT_MS}ms`,
    required: true,
    help: 'How long the service may take to accept a connection. Open ones have no limit.',
  }),
  affinity: tcpAffinity,
  ...balancingFields,
  proxyProtocol,
  servesHttp,
  accessLog: connectionLogSection,
}

/** Settings of a listener for a network. */
export const networkListenerFields = {
  allow: allowSetting,
  withholdAllow,
  timeoutMs: tcpListenerFields.timeoutMs,
  affinity: tcpAffinity,
  ...balancingFields,
  accessLog: connectionLogSection,
}
