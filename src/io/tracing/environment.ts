import { DEFAULT_SAMPLE_RATE, parseHeaders, type TracingConfig } from './settings.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/** Connection settings for the OTLP collector. */
export interface Collector {
  readonly url: string
  /** Request headers to send to the collector. Names are lowercase. */
  readonly headers: Readonly<Record<string, string>>
  readonly isCompressed: boolean
  /** Paths to PEM files. Empty if not set. */
  readonly tls: { readonly rootCas: string; readonly cert: string; readonly key: string }
}

/** Span queue limits, corresponding to OpenTelemetry's batch span processor settings. */
export interface QueueLimits {
  readonly spansMax: number
  readonly spansPerBatchMax: number
  readonly delayMs: number
  /** Timeout for exporting one batch, including retries. */
  readonly timeoutMs: number
}

const TRACES_PATH = '/v1/traces'

/**
 * Resolves the collector from the settings, falling back to the environment. Returns undefined if
 * tracing is disabled.
 */
export function resolveCollector(
  { endpoint, headers }: TracingConfig,
  env: Environment = process.env,
): Collector | undefined {
  if (isTracingDisabled({ endpoint }, env)) return undefined
  const url = endpoint === '' ? getUrlFromEnv(env) : toTracesUrl(endpoint)
  if (!isHttpUrl(url)) return undefined
  const envHeaders = [env['OTEL_EXPORTER_OTLP_HEADERS'], env['OTEL_EXPORTER_OTLP_TRACES_HEADERS']]
  const headerEntries = [...envHeaders, headers.reveal()]
    .flatMap((text = '') => text.split(','))
    .flatMap((pair) => Object.entries(parseHeaders(pair) ?? {}))
  return {
    url,
    headers: Object.fromEntries(headerEntries.map(([name, value]) => [name.toLowerCase(), value])),
    isCompressed: normalizeEnumValue(readExporterVariable(env, 'COMPRESSION')) === 'gzip',
    tls: {
      rootCas: readExporterVariable(env, 'CERTIFICATE'),
      cert: readExporterVariable(env, 'CLIENT_CERTIFICATE'),
      key: readExporterVariable(env, 'CLIENT_KEY'),
    },
  }
}

/** Returns whether the environment explicitly disables tracing. */
export function isTracingDisabled(
  { endpoint }: Pick<TracingConfig, 'endpoint'>,
  env: Environment,
): boolean {
  if (normalizeEnumValue(env['OTEL_SDK_DISABLED']) === 'true') return true
  return endpoint === '' && normalizeEnumValue(env['OTEL_TRACES_EXPORTER']) === 'none'
}

/**
 * Reads an exporter variable. The trace-specific variable takes precedence over the generic one,
 * and an empty value counts as unset.
 */
export function readExporterVariable(env: Environment, name: string): string {
  return env[`OTEL_EXPORTER_OTLP_TRACES_${name}`] || env[`OTEL_EXPORTER_OTLP_${name}`] || ''
}

/** Normalizes an enum value, which the OpenTelemetry specification treats as case-insensitive. */
export function normalizeEnumValue(value: string | undefined): string {
  return (value ?? '').trim().toLowerCase()
}

export function isHttpUrl(text: string): boolean {
  return /^https?:\/\//i.test(text.trim()) && URL.canParse(text)
}

/** Parses a positive integer small enough to use as a timer delay. Returns undefined otherwise. */
export function parsePositiveInt(value: string | undefined): number | undefined {
  const count = Number(value)
  return Number.isInteger(count) && count > 0 && count < 2 ** 31 ? count : undefined
}

/**
 * Returns the traces URL from the environment. The trace-specific endpoint is used as is, and the
 * generic endpoint gets `/v1/traces` appended.
 */
function getUrlFromEnv(env: Environment): string {
  const baseUrl = env['OTEL_EXPORTER_OTLP_ENDPOINT'] ?? ''
  return env['OTEL_EXPORTER_OTLP_TRACES_ENDPOINT'] || baseUrl.replace(/\/$/, '') + TRACES_PATH
}

/** Appends the OTLP traces path unless the endpoint already includes it. */
function toTracesUrl(endpoint: string): string {
  const baseUrl = endpoint.replace(/\/+$/, '')
  return baseUrl.endsWith(TRACES_PATH) ? baseUrl : baseUrl + TRACES_PATH
}

/** Resolves the sample rate from the settings, falling back to the environment. */
export function resolveSampleRate(
  { sampleRate }: Pick<TracingConfig, 'sampleRate'>,
  env: Environment = process.env,
): number {
  if (sampleRate !== undefined) return sampleRate
  const sampler = normalizeEnumValue(env['OTEL_TRACES_SAMPLER']).replace(/^parentbased_/, '')
  if (sampler === 'always_on') return 1
  if (sampler === 'always_off') return 0
  const rate = sampler === 'traceidratio' ? Number(env['OTEL_TRACES_SAMPLER_ARG'] || 1) : NaN
  return rate >= 0 && rate <= 1 ? rate : DEFAULT_SAMPLE_RATE
}

export function resolveQueueLimits(env: Environment = process.env): QueueLimits {
  const spansMax = parsePositiveInt(env['OTEL_BSP_MAX_QUEUE_SIZE']) ?? 16_384
  return {
    spansMax,
    spansPerBatchMax: Math.min(
      spansMax,
      parsePositiveInt(env['OTEL_BSP_MAX_EXPORT_BATCH_SIZE']) ?? 2_048,
    ),
    delayMs: parsePositiveInt(env['OTEL_BSP_SCHEDULE_DELAY']) ?? 5_000,
    timeoutMs: Math.min(
      parsePositiveInt(readExporterVariable(env, 'TIMEOUT')) ?? 10_000,
      parsePositiveInt(env['OTEL_BSP_EXPORT_TIMEOUT']) ?? 30_000,
    ),
  }
}

/** The RFC 9110 methods plus PATCH and QUERY, as in OpenTelemetry's HTTP semantic conventions. */
const KNOWN_METHODS = 'CONNECT,DELETE,GET,HEAD,OPTIONS,PATCH,POST,PUT,QUERY,TRACE'

/**
 * Returns the HTTP methods that spans report by name (case-sensitive). The environment variable
 * replaces the default list.
 */
export function resolveKnownMethods(env: Environment = process.env): ReadonlySet<string> {
  const methodList = env['OTEL_INSTRUMENTATION_HTTP_KNOWN_METHODS'] || KNOWN_METHODS
  return new Set(methodList.split(',').map((method) => method.trim()))
}
