import { withFileVariant } from '../config/schema/file-fields.ts'
import { optionalNumber } from '../config/schema/number-fields.ts'
import { type ConfigOf, section } from '../config/schema/section.ts'
import { secret, url } from '../config/schema/text-fields.ts'
import { cidrList } from '../net/limits/settings.ts'

/** Fraction of requests sampled unless a setting or environment variable overrides it. */
export const DEFAULT_SAMPLE_RATE = 0.01

const commonFields = {
  endpoint: url({
    ifEmpty: 'harmless',
    basic: true,
    help:
      'URL of the OTLP/HTTP collector to send spans to, such as http://collector:4318. If ' +
      'empty, OTEL_EXPORTER_OTLP_ENDPOINT is used. If neither is set, tracing is disabled.',
  }),
  ...withFileVariant(
    'headers',
    secret({
      ifEmpty: 'harmless',
      help:
        'Headers to send to the collector, for example for authentication: ' +
        'Authorization=Bearer abc,X-Org=1.',
      check: (headers) =>
        parseHeaders(headers.reveal()) === undefined
          ? 'headers must have the form name=value,…'
          : undefined,
    }),
  ),
  sampleRate: optionalNumber({
    implied: DEFAULT_SAMPLE_RATE,
    min: 0,
    max: 1,
    reload: true,
    help: 'Fraction of requests to sample, from 0 to 1.',
  }),
}

/** Tracing settings for a node, which makes the sampling decisions. */
export const serverTracingSection = section(
  {
    ...commonFields,
    trust: cidrList({
      ifEmpty: 'harmless',
      reload: true,
      help:
        'IP addresses or CIDR ranges of clients that are trusted to control sampling with ' +
        'the traceparent header. Addresses in proxy.trusted_proxies are always trusted.',
    }),
  },
  { help: 'Which requests are traced, and where spans are exported.' },
)

/** Tracing settings for an agent that exports directly to a collector. */
export const agentTracingSection = section(commonFields, {
  help:
    'Where the agent exports its spans. If no collector is configured, the agent sends its ' +
    'spans to the node, which exports them. Requests sampled by the node are also sampled by ' +
    'the agent.',
})

export type TracingConfig = ConfigOf<typeof agentTracingSection>

/** Parses `name=value,name=value` with percent-encoded values, as in OTEL_EXPORTER_OTLP_HEADERS. */
export function parseHeaders(text: string): Readonly<Record<string, string>> | undefined {
  const headers: Record<string, string> = {}
  for (const pair of text.split(',')) {
    if (pair.trim() === '') continue
    const match = /^\s*([!#$%&'*+.^_`|~0-9a-zA-Z-]+)\s*=\s*([\x20-\x7e]*?)\s*$/.exec(pair)
    if (match === null) return undefined
    const value = decodeHeaderValue(match[2] as string)
    if (value === undefined) return undefined
    headers[match[1] as string] = value
  }
  return headers
}

function decodeHeaderValue(text: string): string | undefined {
  try {
    const value = decodeURIComponent(text)
    return /^[\x20-\x7e]*$/.test(value) ? value : undefined
  } catch {
    return undefined
  }
}
