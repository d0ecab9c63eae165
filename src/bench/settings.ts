import { duration, flag, integer } from '../config/schema/number-fields.ts'
import { section } from '../config/schema/section.ts'
import type { ConfigOf } from '../config/schema/section.ts'
import { choice, url } from '../config/schema/text-fields.ts'
import { logSection } from '../log/settings.ts'

const connectSection = section(
  {
    proxyUrl: url({
      default: 'http://localhost:8000',
      required: true,
      help: 'Proxy port of a Piko node, or of the load balancer in front of the nodes.',
    }),
    upstreamUrl: url({
      default: 'http://localhost:8001',
      required: true,
      schemes: ['http', 'https', 'ws', 'wss'],
      help: 'Upstream port of a Piko node, or of the load balancer in front of the nodes.',
    }),
    timeoutMs: duration({
      default: '5s',
      required: true,
      help: 'How long it may take until requests reach all upstreams.',
    }),
  },
  // The Go Piko names this section `server`.
  { aliases: ['server'], help: 'The servers to benchmark.' },
)

/** `piko bench http`. */
export const benchHttpConfig = section({
  requests: integer({ default: 100_000, min: 1, help: 'How many requests to send.' }),
  clients: integer({
    default: 100,
    min: 1,
    help:
      'How many clients send requests, each one after the other. Without `http2` each has a ' +
      'connection of its own.',
  }),
  endpoints: integer({
    default: 100,
    min: 1,
    help: 'How many endpoints receive requests; at most the number of upstreams.',
  }),
  upstreams: integer({
    default: 100,
    min: 1,
    help: 'How many upstreams to connect, spread evenly over the endpoints.',
  }),
  size: integer({
    default: 1_024,
    min: 0,
    unit: 'bytes',
    help: 'Length of the body of each request and of each response.',
  }),
  http2: flag({
    default: false,
    help: 'Whether the clients speak HTTP/2. They then share connections.',
  }),
  output: choice(['text', 'json'], { default: 'text', help: 'Format of the result.' }),
  connect: connectSection,
  log: logSection,
})

export type BenchHttpConfig = ConfigOf<typeof benchHttpConfig>
