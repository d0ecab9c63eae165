import { NODE_TIMEOUT_MS } from '../../http1/response-timeout.ts'
import { bytes, duration, flag, integer } from '../../config/schema/number-fields.ts'
import { section, type ConfigOf } from '../../config/schema/section.ts'
import { address, choice, url } from '../../config/schema/text-fields.ts'
import { FIELDS_MAX } from '../../http1/head/field-lines.ts'
import { accessLogSection } from '../../log/access-log-settings.ts'
import { connectionLimitFields, cidrList, trustedHopsField } from '../../net/limits/settings.ts'
import {
  clientTlsSection,
  proxyTlsSection,
  passthroughAuthError,
  unusedClientTlsSection,
} from '../../net/tls/settings.ts'
import { allowedOrigins } from '../../net/http/web-page-settings.ts'
import { authSection, isAuthEnabled } from '../../auth/settings.ts'
import { affinitySetting, routesSetting, findShadowedRules } from '../balancing/settings.ts'
import { accessSetting } from '../access/rules/settings.ts'
import {
  findConflictingHostRules,
  hostRules,
  findDuplicateHostRules,
} from '../hosts/host-settings.ts'
import {
  findTokenRulesWithoutKeys,
  findShadowedAccessRules,
} from '../access/rules/rule-warnings.ts'
import { proxyLoginSection } from '../access/login-settings.ts'
import { tcpPortRangeSetting, tcpPortsSetting } from './tcp-port-settings.ts'

/**
 * The maximum number of client request headers: the agents' limit, minus room for the headers that
 * Piko adds.
 */
const REQUEST_HEADERS_MAX = FIELDS_MAX - 10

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
      help: 'Proxy address to advertise in the cluster status. Inferred if empty.',
    }),
    redirectAddr: address({
      ifEmpty: 'harmless',
      help:
        'Address of a plain HTTP port, such as :80. It answers ACME HTTP-01 challenges and ' +
        'redirects all other requests to HTTPS, on the port of public_url.',
    }),
    publicUrl: url({
      ifEmpty: 'harmless',
      reload: 'workers',
      help:
        'Public URL of the proxy ports, such as https://*.piko.example.com, where the ' +
        "asterisk stands for the endpoint. Agents use it to show each endpoint's URL.",
    }),
    timeoutMs: duration({
      basic: true,
      default: `${NODE_TIMEOUT_MS}ms`,
      reload: true,
      help:
        'How long to wait for an upstream to start its response before returning a 504. ' +
        'Measured from the last request byte sent to the upstream. If left at the default, a ' +
        'grpc-timeout header can extend it up to 1h. It does not apply to responses that ' +
        'have started, upgraded connections or TCP connections. 0 disables the timeout.',
    }),
    holdMs: duration({
      default: '2s',
      max: '1m',
      reload: 'workers',
      help:
        'How long to hold a request for an endpoint that lost its last upstream within this ' +
        'period, in case it reconnects. At most 256 requests are held per endpoint, and 4096 ' +
        'in total. 0 disables holding.',
    }),
    affinity: affinitySetting,
    routes: routesSetting,
    trustedProxies: cidrList({
      ifEmpty: 'harmless',
      reload: true,
      help:
        'Addresses or CIDR ranges (10.0.0.0/8) of the load balancers in front of Piko. Their ' +
        'client identity headers (X-Forwarded-*, X-Real-IP, Forwarded, …) are passed to ' +
        'services. See also proxy.forwarded.',
    }),
    trustedHops: trustedHopsField,
    proxyProtocol: flag({
      reload: 'workers',
      help:
        'Whether the load balancers in trusted_proxies start each connection with a PROXY ' +
        'protocol header (version 1 or 2) that identifies the client. Their connections are ' +
        'closed if the header is missing. From other addresses, the header is treated as a ' +
        'malformed request. The admin port accepts their connections with or without it, for ' +
        'health checks.',
    }),
    forwarded: choice(['replace', 'append', 'trust'], {
      reload: true,
      help:
        'Which client identity headers (X-Forwarded-* and similar) are passed to services ' +
        'from clients outside trusted_proxies. replace: none. append: X-Forwarded-For, with ' +
        'the client IP appended, as in the Go Piko. trust: all, as for a trusted proxy.',
    }),
    hosts: hostRules,
    tcpPorts: tcpPortsSetting,
    tcpPortRange: tcpPortRangeSetting,
    endpointHeader: flag({
      ifEmpty: 'deliberate',
      default: true,
      reload: true,
      help:
        "Whether the x-piko-endpoint header selects a request's endpoint, overriding the " +
        'host. If disabled, only the host does. TCP connections always specify their ' +
        'endpoint in the path.',
    }),
    allowedOrigins: allowedOrigins('open TCP connections here'),
    connectionAuth: choice(['direct', 'always', 'off'], {
      reload: true,
      help:
        'Handling of connection-based authentication (NTLM, Negotiate). direct: a directly ' +
        'connected client stays logged in for its connection, while a client behind a proxy ' +
        'logs in again on each request. always: also keep the login for clients behind ' +
        'trusted_proxies, which requires a separate connection per client. off: no special ' +
        'handling; Go Piko agents then share logins between clients.',
    }),
    tls: proxyTlsSection(
      unusedClientTlsSection(
        'nodes forward requests to each other over the gossip port, encrypted with cluster.secret',
      ),
    ),
    auth: authSection,
    access: accessSetting,
    links: flag({
      help:
        'Whether browsers may open an endpoint with an expiring share link (piko token ' +
        'create --link) wherever a token would grant access. Requires keys in auth.',
    }),
    login: proxyLoginSection,
    forward: section(
      { tls: clientTlsSection('a forward auth server') },
      {
        reload: true,
        help: 'Settings for connections to forward auth servers (the forward_url of access rules).',
      },
    ),
    errorDetail: flag({
      reload: true,
      help:
        'Whether to tell clients why a service did not respond, in a "reason" property next ' +
        'to "error" in the JSON, such as "dial tcp 10.0.0.7:3000: connection refused". This ' +
        'exposes internal addresses. The access log always includes the reason.',
    }),
    accessLog: accessLogSection,
    endpointMetrics: integer({
      default: 100,
      max: 10_000,
      reload: 'workers',
      help:
        'Number of endpoints that get their own metrics (piko_endpoint_*), chosen by request ' +
        'count. The rest are counted under the endpoint "other". 0 disables these metrics.',
    }),
    limits: section(
      {
        ...connectionLimitFields,
        floodBanMs: duration({
          default: '10s',
          reload: true,
          help:
            'How long an address is banned (gets no response) after it floods a TCP ' +
            'connection with empty frames, sends a request head that never ends, sends more ' +
            'than 20 oversized or non-HTTP heads within a second, or sends more than 100 bad ' +
            'tokens. The ban grows up to eightfold if the flood continues. 0 disables bans.',
        }),
      },
      { help: 'Limits for clients. Trusted proxies are exempt.' },
    ),
    http: section({
      readTimeoutMs: duration({
        default: '30s',
        reload: true,
        help:
          'Idle timeout while reading a request body, until the response starts. A client ' +
          'that exceeds it gets a 408. Time spent waiting for the upstream to read does not ' +
          'count. 0 disables the timeout.',
      }),
      readHeaderTimeoutMs: duration({
        default: '10s',
        reload: true,
        help:
          'How long a client may take to send the request headers. Also limits the TLS ' +
          'handshake, using the value at process startup.',
      }),
      writeTimeoutMs: duration({
        default: '5m',
        reload: true,
        help:
          'How long a client may go without reading a pending response before its connection ' +
          'is closed. 0 disables the timeout.',
      }),
      halfCloseTimeoutMs: duration({
        default: '10s',
        reload: true,
        help:
          'Idle timeout for a response after the client has half-closed its connection. The ' +
          'client is then treated as disconnected, since a half-close can look the same as a ' +
          'full close. 0 disables the timeout.',
      }),
      idleTimeoutMs: duration({
        default: '5m',
        reload: true,
        help: 'How long an idle keep-alive connection stays open.',
      }),
      maxHeaderBytes: bytes({
        default: 65_536,
        min: 1_024,
        reload: 'workers',
        help: 'Maximum size of a request or response head. A larger request gets a 431.',
      }),
      maxHeaders: integer({
        default: REQUEST_HEADERS_MAX,
        min: 1,
        max: REQUEST_HEADERS_MAX,
        reload: 'workers',
        help: 'Maximum number of request headers. A request with more gets a 431.',
      }),
      minBodyRate: bytes({
        default: 0,
        reload: true,
        help:
          'Minimum request body rate in bytes per second, averaged over 30 seconds and ' +
          'enforced until the response starts. A slower request gets a 408. 0 disables the ' +
          'limit.',
      }),
    }),
    http2: section(
      {
        enabled: flag({
          default: true,
          reload: 'workers',
          help:
            'Whether clients may use HTTP/2, which gRPC requires. Negotiated by ALPN over ' +
            'TLS, and by prior knowledge (h2c) otherwise.',
        }),
        maxConcurrentStreams: integer({
          default: 250,
          min: 1,
          max: 100_000,
          reload: 'workers',
          help: 'Maximum concurrent requests per connection.',
        }),
        maxResets: integer({
          default: 500,
          min: 1,
          reload: true,
          help:
            'Maximum stream resets per second on one connection. If a client exceeds it, the ' +
            'connection is closed and its address is banned as for a flood.',
        }),
        websocket: flag({
          default: false,
          reload: 'workers',
          help:
            'Whether to allow WebSockets over HTTP/2 (RFC 8441). Browsers then share one ' +
            'connection between WebSockets and other requests, instead of opening one per ' +
            'WebSocket.',
        }),
      },
      { help: 'HTTP/2 settings. The limits in proxy.http also apply.' },
    ),
  },
  {
    help: 'The port that receives client requests.',
    *advise({ hosts, affinity, routes, access }) {
      yield* findShadowedAccessRules(access)
      yield* findDuplicateHostRules(hosts)
      yield* findShadowedRules({ affinity, routes })
    },
    *check({ auth, access, hosts, links, tls, proxyProtocol, trustedProxies }) {
      yield* findConflictingHostRules(hosts)
      if (!isAuthEnabled(auth)) yield* findTokenRulesWithoutKeys(access)
      if (links && !isAuthEnabled(auth)) {
        yield {
          at: 'links',
          text: 'links: share links are enabled, but proxy.auth has no keys to verify them',
        }
      }
      if (proxyProtocol && trustedProxies.length === 0) {
        yield {
          at: 'proxyProtocol',
          text: 'proxy protocol: proxy_protocol is enabled, but trusted_proxies is empty',
        }
      }
      if (tls.passthrough === 'on' && isAuthEnabled(auth)) {
        yield { at: 'tls', text: `tls: ${passthroughAuthError('tokens')}` }
      }
    },
  },
)

export type ProxyConfig = ConfigOf<typeof proxySection>
