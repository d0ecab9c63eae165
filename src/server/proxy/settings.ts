import { NODE_TIMEOUT_MS } from '../../http1/response-timeout.ts'
import { bytes, duration, flag, integer } from '../../config/schema/number-fields.ts'
import { section, type ConfigOf } from '../../config/schema/section.ts'
import { address, choice, url } from '../../config/schema/text-fields.ts'
import { FIELDS_MAX } from '../../http1/head/field-lines.ts'
import { accessLogSection } from '../../log/access-log-settings.ts'
import { connectionLimitFields, networks, trustedHopsField } from '../../net/limits/settings.ts'
import {
  clientTlsSection,
  proxyTlsSection,
  unchecked,
  unusedClientTlsSection,
} from '../../net/tls/settings.ts'
import { allowedOrigins } from '../../net/http/web-page-settings.ts'
import { authSection, isAuthEnabled } from '../../auth/settings.ts'
import { affinitySetting, routesSetting, unreachedRules } from '../balancing/settings.ts'
import { accessSetting } from '../access/rules/settings.ts'
import { clashingRules, hostRules, unreachableRules } from '../hosts/host-settings.ts'
import { keylessRules, unreachedAccessRules } from '../access/rules/rule-advice.ts'
import { proxyLoginSection } from '../access/login-settings.ts'
import { tcpPortRangeSetting, tcpPortsSetting } from './tcp-port-settings.ts'

/** The fields that agents read in a head, less those that Piko adds. */
const RECEIVED_FIELDS_MAX = FIELDS_MAX - 10

export const proxySection = section(
  {
    bindAddr: address({
      ifEmpty: 'deliberate',
      basic: true,
      default: ':8000',
      help: 'Address that clients connect to.',
    }),
    advertiseAddr: address({
      ifEmpty: 'harmless',
      help: 'Address of the port in the status of the cluster. Inferred when empty.',
    }),
    redirectAddr: address({
      ifEmpty: 'harmless',
      help:
        'Address of a port for plain HTTP, such as :80. It responds to the challenges of acme ' +
        '(HTTP-01), and redirects all other requests to https and the port of public_url.',
    }),
    publicUrl: url({
      ifEmpty: 'harmless',
      reload: 'workers',
      help:
        'URL at which clients reach the proxy ports, such as https://*.piko.example.com, where ' +
        'the endpoint takes the place of the asterisk. Agents show their users the URL of each ' +
        'endpoint.',
    }),
    timeoutMs: duration({
      basic: true,
      default: `${NODE_TIMEOUT_MS}ms`,
      reload: true,
      help:
        'How long an upstream may take to begin its response; the client then gets a 504. Counts ' +
        'from the last byte of the request that left for the upstream. At the default value, a ' +
        'grpc-timeout of up to 1h extends it. Responses that have begun, upgraded connections ' +
        'and TCP connections have no limit. 0 turns it off.',
    }),
    holdMs: duration({
      default: '2s',
      max: '1m',
      reload: 'workers',
      help:
        'How long a request waits for an endpoint that lost its last upstream within this time. ' +
        'At most 256 requests wait for an endpoint, and 4096 in all. 0 turns it off.',
    }),
    affinity: affinitySetting,
    routes: routesSetting,
    trustedProxies: networks({
      ifEmpty: 'harmless',
      reload: true,
      help:
        'Addresses or networks (10.0.0.0/8) of load balancers in front of Piko. Their headers ' +
        'about the client (X-Forwarded-*, X-Real-IP, Forwarded, …) reach services; see forwarded.',
    }),
    trustedHops: trustedHopsField,
    proxyProtocol: flag({
      reload: 'workers',
      help:
        'Whether the load balancers in trusted_proxies begin each connection with a header of ' +
        'the PROXY protocol (version 1 or 2), from which Piko learns the client. Connections of ' +
        'theirs without one are closed; from other addresses a header is a malformed request. ' +
        'The admin port takes their connections with or without one, for health checks.',
    }),
    forwarded: choice(['replace', 'append', 'trust'], {
      reload: true,
      help:
        'Which headers about the client (X-Forwarded-* and the like) reach services from clients ' +
        'that are not in trusted_proxies. replace: none. append: X-Forwarded-For, with the ' +
        "client's address at its end, as in the Go Piko. trust: all, as from a trusted " +
        'proxy.',
    }),
    hosts: hostRules,
    tcpPorts: tcpPortsSetting,
    tcpPortRange: tcpPortRangeSetting,
    endpointHeader: flag({
      ifEmpty: 'deliberate',
      default: true,
      reload: true,
      help:
        'Whether x-piko-endpoint names the endpoint of a request, before its host. Turned off, ' +
        'only hosts do. TCP connections name their endpoint in the path in any case.',
    }),
    allowedOrigins: allowedOrigins('open TCP connections here'),
    connectionAuth: choice(['direct', 'always', 'off'], {
      reload: true,
      help:
        'Logins that belong to a connection (NTLM, Negotiate). direct: the login of a client ' +
        'that connects directly stays with its connection; a client behind a proxy logs in again ' +
        'with each request. always: also for clients behind trusted_proxies, if each of them has ' +
        'its own connection. off: nodes do not handle such logins; agents of the Go Piko ' +
        'then share them between clients.',
    }),
    tls: proxyTlsSection(
      unusedClientTlsSection(
        'nodes send requests to each other over the gossip port, and cluster.secret encrypts that',
      ),
    ),
    auth: authSection,
    access: accessSetting,
    links: flag({
      help:
        'Whether browsers may open an endpoint with a link that expires (piko token create ' +
        '--link), wherever a token would admit them. It needs keys in auth.',
    }),
    login: proxyLoginSection,
    forward: section(
      { tls: clientTlsSection('a forward server') },
      { reload: true, help: 'Connections to the forward_url of all rules that allow forward.' },
    ),
    errorDetail: flag({
      reload: true,
      help:
        'Tells clients why a service gave no response: "reason" beside "error" in the JSON, such ' +
        'as "dial tcp 10.0.0.7:3000: connection refused". It shows internal addresses; the ' +
        'access log has the reason in any case.',
    }),
    accessLog: accessLogSection,
    endpointMetrics: integer({
      default: 100,
      max: 10_000,
      reload: 'workers',
      help:
        'How many endpoints have metrics of their own (piko_endpoint_*): those with the most ' +
        'requests. The others are counted as the endpoint "other". 0 turns these metrics off.',
    }),
    limits: section(
      {
        ...connectionLimitFields,
        floodBanMs: duration({
          default: '10s',
          reload: true,
          help:
            'How long an address gets no response after one of its TCP connections was ended ' +
            'for a flood of frames that carry nothing, after a head without an end, after more ' +
            'than 20 heads within a second that were too large or not HTTP, or after more than ' +
            '100 bad tokens; up to eight times as long when the flood goes on. 0 turns it off.',
        }),
      },
      { help: 'Limits for clients. Trusted proxies are exempt.' },
    ),
    http: section({
      readTimeoutMs: duration({
        default: '30s',
        reload: true,
        help:
          'How long a client may pause in the middle of a request’s body before the response ' +
          'has begun; it then gets a 408. Time in which the upstream takes no bytes does not ' +
          'count. 0 turns it off.',
      }),
      readHeaderTimeoutMs: duration({
        default: '10s',
        reload: true,
        help:
          'How long a client may take to send the head of a request. The TLS handshake has as ' +
          'long, by the value at the start of the process.',
      }),
      writeTimeoutMs: duration({
        default: '5m',
        reload: true,
        help:
          'How long a client may read nothing of a response that waits for it; its connection is ' +
          'then closed. 0 turns it off.',
      }),
      halfCloseTimeoutMs: duration({
        default: '10s',
        reload: true,
        help:
          'How long a client that ended its side of the connection after its request waits for ' +
          'bytes of the response; it then counts as gone, since a client that closed the ' +
          'connection may look the same. 0 turns it off.',
      }),
      idleTimeoutMs: duration({
        default: '5m',
        reload: true,
        help: 'How long a connection may wait for its next request.',
      }),
      maxHeaderBytes: bytes({
        default: 65_536,
        min: 1_024,
        reload: 'workers',
        help: 'Largest head of a request or a response; a larger request gets a 431.',
      }),
      maxHeaders: integer({
        default: RECEIVED_FIELDS_MAX,
        min: 1,
        max: RECEIVED_FIELDS_MAX,
        reload: 'workers',
        help: 'Headers of a request; one with more gets a 431.',
      }),
      minBodyRate: bytes({
        default: 0,
        reload: true,
        help:
          'Lowest rate of a request’s body in bytes per second, measured over half a minute ' +
          'until the response has begun; a slower one gets a 408. 0 is no limit.',
      }),
    }),
    http2: section(
      {
        enabled: flag({
          default: true,
          reload: 'workers',
          help:
            'Whether clients may use HTTP/2, which gRPC needs: over TLS by ALPN, else with prior ' +
            'knowledge (h2c).',
        }),
        maxConcurrentStreams: integer({
          default: 250,
          min: 1,
          max: 100_000,
          reload: 'workers',
          help: 'Requests in flight at once on one connection.',
        }),
        maxResets: integer({
          default: 500,
          min: 1,
          reload: true,
          help:
            'Requests that a client may cancel within a second on one connection; the connection ' +
            'of one that cancels more is closed, and its address banned as for a flood.',
        }),
        websocket: flag({
          default: false,
          reload: 'workers',
          help:
            'Whether WebSockets may share the connection of other requests (RFC 8441). Browsers ' +
            'then do so; without it they open a connection for each.',
        }),
      },
      { help: 'HTTP/2. The limits in proxy.http hold as well.' },
    ),
  },
  {
    help: 'The port that clients send their requests to.',
    *advise({ hosts, affinity, routes, access }) {
      yield* unreachedAccessRules(access)
      yield* unreachableRules(hosts)
      yield* unreachedRules({ affinity, routes })
    },
    *check({ auth, access, hosts, links, tls, proxyProtocol, trustedProxies }) {
      yield* clashingRules(hosts)
      if (!isAuthEnabled(auth)) yield* keylessRules(access)
      if (links && !isAuthEnabled(auth)) {
        yield { at: 'links', text: 'links: missing keys in proxy.auth that verify them' }
      }
      if (proxyProtocol && trustedProxies.length === 0) {
        yield { at: 'proxyProtocol', text: 'proxy protocol: missing trusted proxies' }
      }
      if (tls.passthrough === 'on' && isAuthEnabled(auth)) {
        yield { at: 'tls', text: `tls: ${unchecked('tokens')}` }
      }
    },
  },
)

export type ProxyConfig = ConfigOf<typeof proxySection>
