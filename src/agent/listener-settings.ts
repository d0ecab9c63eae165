import { AFFINITY_MODES, parseAffinityMode } from '#core/protocol/affinity-mode.ts'
import { DEFAULT_BALANCING, PRIORITY_MAX, WEIGHT_MAX } from '#core/protocol/listener-balancing.ts'
import { withFileVariant } from '#io/config/schema/file-fields.ts'
import { duration, flag, integer } from '#io/config/schema/number-fields.ts'
import { type Diagnostic, list, section } from '#io/config/schema/section.ts'
import { CLAIMED_HOSTS_MAX } from '#core/protocol/claimed-hosts.ts'
import { choice, keyword, sharedSecret, text } from '#io/config/schema/text-fields.ts'
import { AGENT_TIMEOUT_MS } from '#core/http1/response-timeout.ts'
import { accessLogSection, connectionLogSection } from '#io/log/access-log-settings.ts'
import { labelList } from '#io/net/label-settings.ts'
import { ALLOW_ENTRY_SYNTAX } from '#io/net/limits/allow-list.ts'
import { allowList } from '#io/net/limits/allow-settings.ts'
import { hostPattern } from '#io/net/http/host-settings.ts'
import { DIAL_TIMEOUT_MS } from '#io/net/socket/dial-failure.ts'
import { endpointIdField } from '#io/net/connect-settings.ts'
import { clientTlsSection } from '#io/net/tls/settings.ts'
import { isHealthPath } from '#io/net/pool/health-check.ts'
import { rewriteFields } from './rewrite-settings.ts'
import {
  isTcpServiceAddress,
  parseServiceAddress,
  SERVICE_ADDRESS_FORMS,
  TCP_SERVICE_ADDRESS_FORMS,
} from './service/service-address.ts'

const PASSWORD_BYTES_MAX = 256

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
  maxConns: integer({
    default: 0,
    min: 0,
    help:
      'Maximum number of connections to the service, for each worker. Further requests wait, ' +
      'within the listener’s timeout. Each WebSocket, HTTP/2 connection and health check counts ' +
      'as one. 0 means unlimited.',
  }),
  maxIdleConns: integer({
    default: 1_000,
    min: -1,
    help: 'Maximum number of idle connections to keep open. -1 means unlimited.',
  }),
  maxConnAgeMs: duration({
    default: '5m',
    help:
      'Maximum lifetime of a connection to the service. Random jitter shortens it by up to ' +
      '20%. When an expired connection is replaced, the service’s host name is resolved ' +
      'again. 0 means no limit.',
  }),
  reuseConnections: choice(['all', 'idempotent', 'none'], {
    default: 'all',
    help:
      'Which requests may reuse a pooled connection. idempotent: only idempotent requests ' +
      'reuse one; others, such as POST, open a new connection. Choose this for services that ' +
      'close idle connections without warning. none: every request opens a new connection.',
  }),
  http2: choice(['auto', 'on', 'off'], {
    default: 'auto',
    help:
      'When to use HTTP/2 to the service. With auto, an h2c:// address uses HTTP/2. An https ' +
      'service uses HTTP/2 if it does not offer HTTP/1.1. It also uses HTTP/2 for requests ' +
      'that require it, such as gRPC. With on, all requests use HTTP/2, even without TLS. ' +
      'NTLM authentication and protocol upgrades (such as WebSocket) always use HTTP/1.1.',
  }),
  disableCompression: flag({
    help:
      'Has no effect; accepted for compatibility with the Go implementation of Piko. Piko ' +
      'forwards the client’s Accept-Encoding header and never adds one.',
  }),
})

const hostsSetting = list({
  ifEmpty: 'harmless',
  of: hostPattern({ ifEmpty: 'harmless', help: 'A host.' }),
  help:
    'Custom domains for the endpoint: app.customer.com, or *.customer.com for all direct ' +
    'subdomains. The token must allow them (piko.hosts).',
  check: (hosts) =>
    hosts.length > CLAIMED_HOSTS_MAX ? `at most ${CLAIMED_HOSTS_MAX} hosts are allowed` : undefined,
})

const affinitySetting = keyword({
  ifEmpty: 'harmless',
  default: 'none',
  allowed: AFFINITY_MODES,
  help:
    'Session affinity, for an endpoint that several agents serve. Requests with the same ' +
    'client IP, header value or session are routed to the same agent. A proxy.affinity rule ' +
    'on the nodes overrides this setting.',
  check: (mode) =>
    parseAffinityMode(mode) === undefined ? 'unsupported affinity mode' : undefined,
})

/** TCP connections have no headers or cookies, so affinity can only use the client IP. */
const tcpAffinity = choice(['none', 'client'], {
  help:
    'Session affinity, for an endpoint that several agents serve. client: all connections ' +
    'from one client IP are routed to the same agent.',
})

const balancingFields = {
  weight: integer({
    default: DEFAULT_BALANCING.weight,
    min: 0,
    max: WEIGHT_MAX,
    help:
      'Load-balancing weight, relative to the other agents that serve the endpoint. An agent ' +
      'with weight 0 gets requests only if no other agent is available.',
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
      'Timeout for the service to start its response, measured from the last request byte ' +
      'that the agent sent. On timeout, the client gets a 504. If unset, a request’s ' +
      'grpc-timeout header can extend the timeout up to 1h. tcp and tls listeners use this ' +
      'setting as their connect timeout, with a separate default of 10s.',
  }),
  ...rewriteFields,
  ...withFileVariant(
    'password',
    sharedSecret({
      help:
        'Password that clients must send with HTTP Basic authentication, under any user name. ' +
        'Cross-origin pages must use their own host name as the user name. ' +
        'The agent checks it and removes the Authorization header.',
      check: ({ byteLength }) =>
        byteLength > PASSWORD_BYTES_MAX
          ? `the password must be at most ${PASSWORD_BYTES_MAX} bytes long`
          : undefined,
    }),
  ),
  health: section({
    path: text({
      ifEmpty: 'harmless',
      allowed: 'a path such as /healthz',
      help:
        'Health check path. The agent requests it from the service every 10s. While the ' +
        'status is outside 200-399, requests are routed to other agents or fail with a 502.',
      check: (path) =>
        path === '' || isHealthPath(path) ? undefined : 'invalid health check path',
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
    'Declares that a tcp listener’s service is a web server, which clients reach by the ' +
    'endpoint’s host name. Nodes configured with tls.acme then obtain a certificate for that ' +
    'name, and nodes with proxy.forwarded: strict refuse raw TCP connections to it.',
})

const HTTP_PROXY_PROTOCOL_ERROR =
  'proxy_protocol is only supported for tcp and tls listeners; http services get ' +
  'X-Forwarded-For instead'

const allowSetting = allowList({
  ifEmpty: 'harmless',
  basic: true,
  help:
    'Allowlist of the targets that a network agent may connect to. Each entry is ' +
    `${ALLOW_ENTRY_SYNTAX}. To allow a loopback or link-local address, add an entry that ` +
    'lies entirely within the loopback or link-local range. To make an entry expire, append @ ' +
    'and a time: 10.0.0.7:22@2027-01-31T18:00:00Z.',
})

const withholdAllow = flag({
  help:
    'Do not send the allowlist to the nodes. By default, nodes receive it and show it in the ' +
    'API and dashboard. A client can still tell whether the target it requests is allowed.',
})

type ListenerDestination = { readonly [Key in 'protocol' | 'addr' | 'proxyProtocol']: string } & {
  readonly [Key in 'allow' | 'hosts']: readonly string[]
}

/**
 * Checks that a network listener uses `allow` and every other listener uses `addr`. An empty
 * `allow` is valid. If an empty list were rejected, removing the last entry would fail the reload
 * and leave that entry active.
 */
function* validateDestination(listener: ListenerDestination): Generator<Diagnostic> {
  const { protocol, addr, allow, hosts, proxyProtocol: proxyProtocolMode } = listener
  if (protocol !== 'network') {
    if (addr === '') yield { at: 'addr', text: 'missing addr' }
    if (allow.length > 0)
      yield { at: 'allow', text: '"allow" is only supported for network listeners' }
    return
  }
  const unsupportedSettings = {
    addr: addr !== '',
    hosts: hosts.length > 0,
    proxy_protocol: proxyProtocolMode !== 'none',
  }
  for (const [settingName, isSet] of Object.entries(unsupportedSettings)) {
    if (isSet)
      yield { at: settingName, text: `"${settingName}" is not supported for network listeners` }
  }
}

function validateAddr(addr: string): string | undefined {
  if (addr === '' || parseServiceAddress(addr) !== undefined) return undefined
  if (addr.startsWith('unix:'))
    return 'invalid addr: a Unix socket path must be absolute and at most 107 bytes long'
  const lacksPort = /\D/.test(addr) && parseServiceAddress(`${addr}:1`) !== undefined
  return lacksPort ? `invalid addr: missing port (for example, ${addr}:3000)` : 'invalid addr'
}

/** A listener in the agent's configuration file. */
export const listenerSection = section(
  {
    endpointId: endpointIdField('Endpoint to register.'),
    addr: text({
      ifEmpty: 'harmless',
      help:
        `Address of the service to forward to: ${SERVICE_ADDRESS_FORMS}. URLs are valid only ` +
        'for http listeners. Required, except for network listeners.',
      allowed: SERVICE_ADDRESS_FORMS,
      check: validateAddr,
    }),
    protocol: choice(['http', 'tcp', 'tls', 'network'], {
      default: 'http',
      help:
        'Protocol of the service. tcp: forwards raw bytes of any protocol. tls: TLS ' +
        'passthrough. Nodes with proxy.tls.passthrough route by server name (SNI), the ' +
        'service holds the certificate, and clients need no Piko software. network: each ' +
        'connection specifies its own target, which must match the "allow" list. A network ' +
        'listener has no addr.',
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
      const {
        protocol,
        addr,
        affinity,
        proxyProtocol: proxyProtocolMode,
        ...httpSettings
      } = listener
      if (listener.servesHttp && protocol !== 'tcp') {
        yield { at: 'servesHttp', text: 'serves_http is only supported for tcp listeners' }
      }
      if (listener.withholdAllow && protocol !== 'network') {
        yield {
          at: 'withholdAllow',
          text: 'withhold_allow is only supported for network listeners',
        }
      }
      if (protocol === 'http') {
        if (proxyProtocolMode !== 'none')
          yield { at: 'proxyProtocol', text: HTTP_PROXY_PROTOCOL_ERROR }
        return
      }
      const hasRules = (rules: object): boolean => Object.values(rules).flat().length > 0
      const httpOnlySettings = {
        host_header: httpSettings.hostHeader !== 'preserve',
        request_headers: hasRules(httpSettings.requestHeaders),
        response_headers: hasRules(httpSettings.responseHeaders),
        password: httpSettings.password.isSet,
        health: httpSettings.health.path !== '',
        'http_client.max_conns': httpSettings.httpClient.maxConns > 0,
      }
      for (const [settingName, isSet] of Object.entries(httpOnlySettings)) {
        if (isSet)
          yield { at: settingName, text: `"${settingName}" is only supported for http listeners` }
      }
      if (addr !== '' && !isTcpServiceAddress(addr)) {
        yield { at: 'addr', text: `invalid addr for ${protocol}: use ${TCP_SERVICE_ADDRESS_FORMS}` }
      }
      if (!tcpAffinity.choices?.includes(affinity)) {
        yield {
          at: 'affinity',
          text: `"affinity" must be none or client for a ${protocol} listener`,
        }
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
