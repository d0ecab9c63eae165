import { DEFAULT_SAMPLE_RATE, parseHeaders, type TracingConfig } from './settings.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/** Where spans go, and how. */
export interface Collector {
  readonly url: string
  /** With names in lower case. */
  readonly headers: Readonly<Record<string, string>>
  readonly isCompressed: boolean
  /** Paths of PEM files; '' where there is none. */
  readonly tls: { readonly rootCas: string; readonly cert: string; readonly key: string }
}

/** The limits of the queue of spans, by OpenTelemetry's names. */
export interface QueueLimits {
  readonly spansMax: number
  readonly batchMax: number
  readonly delayMs: number
  /** For one batch, with its retries. */
  readonly timeoutMs: number
}

const TRACES_PATH = '/v1/traces'

/** The collector of the settings, else of the environment; undefined: tracing is off. */
export function collectorOf(
  { endpoint, headers }: TracingConfig,
  env: Environment = process.env,
): Collector | undefined {
  if (isTurnedOff({ endpoint }, env)) return undefined
  const url = endpoint === '' ? inheritedUrl(env) : tracesUrl(endpoint)
  if (!isHttpUrl(url)) return undefined
  const inherited = [env['OTEL_EXPORTER_OTLP_HEADERS'], env['OTEL_EXPORTER_OTLP_TRACES_HEADERS']]
  const fields = [...inherited, headers.reveal()]
    .flatMap((text = '') => text.split(','))
    .flatMap((pair) => Object.entries(parseHeaders(pair) ?? {}))
  return {
    url,
    headers: Object.fromEntries(fields.map(([name, value]) => [name.toLowerCase(), value])),
    isCompressed: wordOf(exporterValue(env, 'COMPRESSION')) === 'gzip',
    tls: {
      rootCas: exporterValue(env, 'CERTIFICATE'),
      cert: exporterValue(env, 'CLIENT_CERTIFICATE'),
      key: exporterValue(env, 'CLIENT_KEY'),
    },
  }
}

/** Whether the environment turns tracing off on purpose. */
export function isTurnedOff(
  { endpoint }: Pick<TracingConfig, 'endpoint'>,
  env: Environment,
): boolean {
  if (wordOf(env['OTEL_SDK_DISABLED']) === 'true') return true
  return endpoint === '' && wordOf(env['OTEL_TRACES_EXPORTER']) === 'none'
}

/** The variable for traces goes before that for all signals. An empty one counts as unset. */
export function exporterValue(env: Environment, name: string): string {
  return env[`OTEL_EXPORTER_OTLP_TRACES_${name}`] || env[`OTEL_EXPORTER_OTLP_${name}`] || ''
}

/** The standard's words are read without regard to case. */
export function wordOf(value: string | undefined): string {
  return (value ?? '').trim().toLowerCase()
}

export function isHttpUrl(text: string): boolean {
  return /^https?:\/\//i.test(text.trim()) && URL.canParse(text)
}

/** A whole number above 0 that a timer can hold; undefined for other values. */
export function countOf(value: string | undefined): number | undefined {
  const count = Number(value)
  return Number.isInteger(count) && count > 0 && count < 2 ** 31 ? count : undefined
}

/** The URL for traces is used as it is; that for all signals gets the path. */
function inheritedUrl(env: Environment): string {
  const base = env['OTEL_EXPORTER_OTLP_ENDPOINT'] ?? ''
  return env['OTEL_EXPORTER_OTLP_TRACES_ENDPOINT'] || base.replace(/\/$/, '') + TRACES_PATH
}

/** Collectors are named with and without the path of the protocol. */
function tracesUrl(endpoint: string): string {
  const base = endpoint.replace(/\/+$/, '')
  return base.endsWith(TRACES_PATH) ? base : base + TRACES_PATH
}

/** The part of the requests that is recorded: of the settings, else of the environment. */
export function sampleRateOf(
  { sampleRate }: Pick<TracingConfig, 'sampleRate'>,
  env: Environment = process.env,
): number {
  if (sampleRate !== undefined) return sampleRate
  const sampler = wordOf(env['OTEL_TRACES_SAMPLER']).replace(/^parentbased_/, '')
  if (sampler === 'always_on') return 1
  if (sampler === 'always_off') return 0
  const rate = sampler === 'traceidratio' ? Number(env['OTEL_TRACES_SAMPLER_ARG'] || 1) : NaN
  return rate >= 0 && rate <= 1 ? rate : DEFAULT_SAMPLE_RATE
}

export function queueLimitsOf(env: Environment = process.env): QueueLimits {
  const spansMax = countOf(env['OTEL_BSP_MAX_QUEUE_SIZE']) ?? 16_384
  return {
    spansMax,
    batchMax: Math.min(spansMax, countOf(env['OTEL_BSP_MAX_EXPORT_BATCH_SIZE']) ?? 2_048),
    delayMs: countOf(env['OTEL_BSP_SCHEDULE_DELAY']) ?? 5_000,
    timeoutMs: Math.min(
      countOf(exporterValue(env, 'TIMEOUT')) ?? 10_000,
      countOf(env['OTEL_BSP_EXPORT_TIMEOUT']) ?? 30_000,
    ),
  }
}

/** The methods of RFC 9110, PATCH and QUERY, as in OpenTelemetry's conventions for HTTP. */
const KNOWN_METHODS = 'CONNECT,DELETE,GET,HEAD,OPTIONS,PATCH,POST,PUT,QUERY,TRACE'

/** The methods that spans name; the variable replaces the list. Case counts. */
export function knownMethodsOf(env: Environment = process.env): ReadonlySet<string> {
  const list = env['OTEL_INSTRUMENTATION_HTTP_KNOWN_METHODS'] || KNOWN_METHODS
  return new Set(list.split(',').map((method) => method.trim()))
}
