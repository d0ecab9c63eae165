import { withRuntimeDefault } from '#io/config/schema/field.ts'
import { NODE_TIMEOUT_MS } from '#core/http1/response-timeout.ts'
import { withFileVariant } from '#io/config/schema/file-fields.ts'
import { bytes, duration, flag, integer } from '#io/config/schema/number-fields.ts'
import { section, type ConfigOf } from '#io/config/schema/section.ts'
import { address, choice, text, url } from '#io/config/schema/text-fields.ts'
import { FIELDS_MAX } from '#core/http1/head/field-lines.ts'
import { accessLogSection } from '#io/log/access-log-settings.ts'
import { connectionLimitFields, cidrList, trustedHopsField } from '#io/net/limits/settings.ts'
import {
  clientTlsSection,
  proxyTlsSection,
  passthroughAuthError,
  unusedClientTlsSection,
} from '#io/net/tls/settings.ts'
import { allowedOrigins, frameAncestors } from '#io/net/http/web-page-settings.ts'
import { authSection, isAuthEnabled } from '#io/auth/settings.ts'
import { affinitySetting, routesSetting, findShadowedRules } from '../ingress/balancing/settings.ts'
import { accessSetting } from '../ingress/access/rules/settings.ts'
import {
  findConflictingHostRules,
  hostRules,
  findDuplicateHostRules,
} from '../ingress/hosts/host-settings.ts'
import { checkErrorTemplate, PLACEHOLDER_LIST } from './error-template.ts'
import {
  findTokenRulesWithoutKeys,
  findShadowedAccessRules,
} from '../ingress/access/rules/rule-warnings.ts'
import { proxyLoginSection } from '../ingress/access/login-settings.ts'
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
        'redirects all other requests to HTTPS. Redirects use the port number in public_url.',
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
        'How long to wait for an upstream to start its response before returning a 504. The ' +
        'timer starts when the last request byte is sent to the upstream. If this setting is ' +
        "left at its default, a request's grpc-timeout header can extend the timeout to at " +
        'most 1h. The timeout does not apply once a response has started, or to upgraded ' +
        'connections and TCP connections. 0 disables the timeout.',
    }),
    holdMs: duration({
      default: '2s',
      max: '1m',
      reload: 'workers',
      help:
        'Grace period after an endpoint loses its last upstream. Requests that arrive during ' +
        'this period wait, for at most this long, for an upstream to reconnect. At most 256 ' +
        'requests can wait per endpoint, and 4096 in total. During a restart, they wait ' +
        'up to ' +
        '15s. 0 disables both.',
    }),
    affinity: affinitySetting,
    routes: routesSetting,
    trustedProxies: cidrList({
      ifEmpty: 'harmless',
      reload: true,
      help:
        'Addresses or CIDR ranges (10.0.0.0/8) of the load balancers in front of Piko. Their ' +
        'client identity headers (X-Forwarded-*, X-Real-IP, Forwarded, …) are passed to ' +
        'services, unless proxy.forwarded is strict.',
    }),
    trustedHops: trustedHopsField,
    proxyProtocol: flag({
      reload: 'workers',
      help:
        'Whether the load balancers in trusted_proxies start each connection with a PROXY ' +
        'protocol header (version 1 or 2) that identifies the client. If a load balancer ' +
        'omits the header, its connection is closed. If any other address sends the header, ' +
        'it is treated as a malformed request. On the admin port the header is optional, so ' +
        'that load balancer health checks work.',
    }),
    forwarded: withRuntimeDefault(
      choice(['replace', 'append', 'trust', 'strict'], {
        reload: true,
        help:
          'What to do with client identity headers (X-Forwarded-* and similar) sent by clients ' +
          "that are not in trusted_proxies. replace: discard the client's values. append: keep " +
          'only X-Forwarded-For and append the client IP to it, as the Go implementation of ' +
          'Piko does. trust: pass all of them to the service, as for a trusted proxy. strict: ' +
          'discard them even from trusted proxies, which then only report the client IP and ' +
          'the scheme, and refuse raw TCP connections to HTTP listeners. The default is strict ' +
          'with proxy.auth, an access rule or confine_host, and otherwise replace.',
      }),
    ),
    confineHost: withRuntimeDefault(
      flag({
        ifEmpty: 'deliberate',
        reload: true,
        help:
          'Whether to stop clients from choosing the virtual host behind an endpoint. A Host ' +
          "that does not belong to the endpoint is replaced by the endpoint's public host, or " +
          'else by its ID. Requires proxy.forwarded: strict. By default, hosts are confined in ' +
          'strict mode if the node has proxy.auth or an access rule; without public_url, that ' +
          'default keeps a Host whose first label is the endpoint.',
      }),
    ),
    hosts: hostRules,
    tcpPorts: tcpPortsSetting,
    tcpPortRange: tcpPortRangeSetting,
    endpointHeader: flag({
      ifEmpty: 'deliberate',
      default: true,
      reload: true,
      help:
        'Whether clients may select the endpoint with the x-piko-endpoint header, which ' +
        'takes precedence over the host name. If disabled, the endpoint is always selected ' +
        'by host name. TCP connections always specify their endpoint in the URL path.',
    }),
    allowedOrigins: allowedOrigins('open TCP connections here'),
    connectionAuth: choice(['direct', 'always', 'off'], {
      reload: true,
      help:
        'How to handle connection-based authentication (NTLM, Negotiate). direct: a client ' +
        'that connects directly stays logged in for the life of its connection. A client ' +
        'behind a proxy must log in again on each request. always: clients behind ' +
        'trusted_proxies stay logged in too. The proxy must then use a separate connection ' +
        'for each client. off: no special handling. With agents of the Go implementation, ' +
        "one client can then inherit another client's login.",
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
        'Whether browsers may use an expiring share link (piko token create --link) instead ' +
        'of a token to open an endpoint. Requires a JWT key in proxy.auth.',
    }),
    linkEmbedOrigins: frameAncestors({
      help:
        'Origins that may show share links in an iframe, such as https://console.example.com. ' +
        'If set, share link cookies are partitioned, and no other origin may embed the pages.',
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
        'Whether error responses tell the client why a service did not respond. The JSON ' +
        'body then has a "reason" property, such as "dial tcp 10.0.0.7:3000: connection ' +
        'refused". This exposes internal addresses. The access log always includes the ' +
        'reason.',
    }),
    ...withFileVariant(
      'errorPage',
      text({
        ifEmpty: 'harmless',
        reload: true,
        allowed: 'an HTML template of at most 64 KiB',
        check: checkErrorTemplate,
        help:
          'HTML template that replaces the page that browsers get for Piko’s own errors. ' +
          `Placeholders: ${PLACEHOLDER_LIST}.`,
      }),
    ),
    accessLog: accessLogSection,
    endpointMetrics: integer({
      default: 100,
      max: 10_000,
      reload: 'workers',
      help:
        'How many of the busiest endpoints, by request count, get their own metrics ' +
        '(piko_endpoint_*). The rest are counted under the endpoint "other". 0 disables ' +
        'these metrics.',
    }),
    limits: section(
      {
        ...connectionLimitFields,
        floodBanMs: duration({
          default: '10s',
          reload: true,
          help:
            'How long to ban a client IP that floods the port. A banned client gets no ' +
            'response. Each of these counts as a flood: a stream of empty frames on a TCP ' +
            'connection; request headers that never end; more than 20 requests in one second ' +
            'that are not HTTP or have oversized headers; more than 100 invalid tokens in ' +
            'one second. If the flood continues, the ban grows to at most eight times this ' +
            'duration. 0 disables bans.',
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
          'How long a client may take to send the request headers. This is also the TLS ' +
          'handshake timeout, but a change affects handshakes only after a restart.',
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
          'How long a response may be idle after the client has half-closed its connection. ' +
          'After this timeout the client is treated as disconnected, because Piko cannot ' +
          'always tell a half-close from a full close. 0 disables the timeout.',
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
        help:
          'Maximum total size of the headers of a request or response, including the first ' +
          'line. A request that exceeds it gets a 431.',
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
            'Whether clients may use HTTP/2, which gRPC requires. With TLS, it is negotiated ' +
            'through ALPN. Without TLS, clients must use prior knowledge (h2c).',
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
            'Maximum number of streams that a client may reset per second on one connection. ' +
            'If a client exceeds the limit, its connection is closed and its IP is banned ' +
            'for proxy.limits.flood_ban.',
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
    *getWarning({ hosts, affinity, routes, access }) {
      yield* findShadowedAccessRules(access)
      yield* findDuplicateHostRules(hosts)
      yield* findShadowedRules({ affinity, routes })
    },
    *check(settings) {
      const { auth, access, hosts, links, linkEmbedOrigins, tls } = settings
      const { confineHost, forwarded, proxyProtocol, trustedProxies } = settings
      if (confineHost === true && (forwarded ?? 'strict') !== 'strict') {
        yield {
          at: 'confineHost',
          text:
            'confine_host requires forwarded: strict; otherwise clients can still choose a host ' +
            'with X-Forwarded-Host or over a raw TCP connection',
        }
      }
      yield* findConflictingHostRules(hosts)
      if (!isAuthEnabled(auth)) yield* findTokenRulesWithoutKeys(access)
      if (links && !isAuthEnabled(auth)) {
        yield {
          at: 'links',
          text: 'links: share links are enabled, but proxy.auth has no keys to verify them',
        }
      }
      if (!links && linkEmbedOrigins.length > 0) {
        yield { at: 'linkEmbedOrigins', text: 'links: link_embed_origins is set, but links is off' }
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
