import { withFileVariant } from '#io/config/schema/file-fields.ts'
import { duration, flag, integer } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import type { ConfigOf } from '#io/config/schema/section.ts'
import { bearerToken, choice, url } from '#io/config/schema/text-fields.ts'
import { logSection } from '#io/log/settings.ts'
import { clientTlsSection } from '#io/net/tls/settings.ts'

const connectSection = section(
  {
    proxyUrl: url({
      default: 'http://localhost:8000',
      required: true,
      help: "URL of a Piko node's proxy port, or of a load balancer in front of the nodes.",
    }),
    upstreamUrl: url({
      default: 'http://localhost:8001',
      required: true,
      schemes: ['http', 'https', 'ws', 'wss'],
      help: "URL of a Piko node's upstream port, or of a load balancer in front of the nodes.",
    }),
    timeoutMs: duration({
      default: '5s',
      required: true,
      help:
        'How long to wait for all upstreams to connect and become reachable. ' +
        'Allow a minute for thousands of upstreams.',
    }),
    ...withFileVariant(
      'token',
      bearerToken({ help: 'Token that may listen on and connect to the endpoints `bench-*`.' }),
    ),
    tls: clientTlsSection('Piko'),
  },
  // The Go implementation of Piko calls this section `server`.
  { aliases: ['server'], help: 'The servers to benchmark.' },
)

/** Settings for `piko cluster bench`. */
export const benchHttpConfig = section({
  requests: integer({ default: 100_000, min: 1, help: 'Total number of requests to send.' }),
  clients: integer({
    default: 100,
    min: 1,
    help:
      'Number of concurrent clients, each sending one request at a time. Unless `http2` is ' +
      'set, each client has its own connection.',
  }),
  endpoints: integer({
    default: 100,
    min: 1,
    help: 'Number of endpoints to send requests to. Capped at the number of upstreams.',
  }),
  upstreams: integer({
    default: 100,
    min: 1,
    help: 'Number of upstreams to connect, spread evenly across the endpoints.',
  }),
  size: integer({
    default: 1_024,
    min: 0,
    unit: 'bytes',
    help: 'Size of each request body and response body.',
  }),
  http2: flag({
    default: false,
    help: 'Whether clients use HTTP/2. HTTP/2 clients share connections.',
  }),
  output: choice(['text', 'json'], { default: 'text', help: 'Output format of the report.' }),
  connect: connectSection,
  log: logSection,
})

export type BenchHttpConfig = ConfigOf<typeof benchHttpConfig>
