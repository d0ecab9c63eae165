import type { Logger } from '../log/logger.ts'
import {
  parsePositiveInt,
  type Environment,
  readExporterVariable,
  isHttpUrl,
  isTracingDisabled,
  normalizeEnumValue,
} from './environment.ts'
import { parseHeaders, type TracingConfig } from './settings.ts'

/** The values that Piko supports for a variable, as a predicate and a description. */
type VariableRule = readonly [isSupported: (value: string) => boolean, supported: string]

const ANY_VALUE_RULE: VariableRule = [() => true, '']
const POSITIVE_INT_RULE: VariableRule = [
  (value) => parsePositiveInt(value) !== undefined,
  'a positive integer',
]
const SAMPLERS = ['always_on', 'always_off', 'traceidratio']

/**
 * The supported OpenTelemetry environment variables, keyed by name without the `OTEL_` prefix. Each
 * exporter variable also has a `TRACES_` variant.
 */
const RULES: ReadonlyMap<string, VariableRule> = new Map<string, VariableRule>([
  ['SDK_DISABLED', oneOf('true', 'false')],
  ['SERVICE_NAME', ANY_VALUE_RULE],
  ['RESOURCE_ATTRIBUTES', ANY_VALUE_RULE],
  ['INSTRUMENTATION_HTTP_KNOWN_METHODS', ANY_VALUE_RULE],
  ['PROPAGATORS', listOf('tracecontext', 'baggage')],
  ['TRACES_EXPORTER', oneOf('otlp', 'none')],
  ['TRACES_SAMPLER', oneOf(...SAMPLERS, ...SAMPLERS.map((name) => `parentbased_${name}`))],
  ['TRACES_SAMPLER_ARG', [(value) => Number(value) >= 0 && Number(value) <= 1, '0 to 1']],
  ['BSP_MAX_QUEUE_SIZE', POSITIVE_INT_RULE],
  ['BSP_MAX_EXPORT_BATCH_SIZE', POSITIVE_INT_RULE],
  ['BSP_SCHEDULE_DELAY', POSITIVE_INT_RULE],
  ['BSP_EXPORT_TIMEOUT', POSITIVE_INT_RULE],
  ['EXPORTER_OTLP_ENDPOINT', [isHttpUrl, 'an http:// or https:// URL']],
  ['EXPORTER_OTLP_PROTOCOL', oneOf('http/protobuf')],
  ['EXPORTER_OTLP_COMPRESSION', oneOf('gzip', 'none')],
  ['EXPORTER_OTLP_HEADERS', [(value) => parseHeaders(value) !== undefined, 'name=value,…']],
  ['EXPORTER_OTLP_TIMEOUT', POSITIVE_INT_RULE],
  ['EXPORTER_OTLP_CERTIFICATE', ANY_VALUE_RULE],
  ['EXPORTER_OTLP_CLIENT_CERTIFICATE', ANY_VALUE_RULE],
  ['EXPORTER_OTLP_CLIENT_KEY', ANY_VALUE_RULE],
])

const UNKNOWN_VARIABLE_RULE: VariableRule = [() => false, 'none (Piko does not read this variable)']

/** Matches variables for signals that Piko does not export, or for other languages' SDKs. */
const UNRELATED_VARIABLE_PATTERN =
  /_(?:METRICS?|LOGS|LOGRECORD|BLRP|DOTNET|GO|JAVA|JAVAAGENT|PHP|PYTHON|RUBY)_/

/**
 * Logs a warning for each `OTEL_*` variable whose value Piko ignores, provided that tracing is
 * configured. Values are never logged, because some contain secrets.
 */
export function warnAboutUnsupportedVariables(
  config: Pick<TracingConfig, 'endpoint'>,
  logger: Pick<Logger, 'warn'>,
  env: Environment = process.env,
): void {
  const isConfigured = config.endpoint !== '' || readExporterVariable(env, 'ENDPOINT') !== ''
  if (!isConfigured || isTracingDisabled(config, env)) return
  for (const [variable, value = ''] of Object.entries(env)) {
    if (!variable.startsWith('OTEL_') || value === '' || UNRELATED_VARIABLE_PATTERN.test(variable))
      continue
    const name = variable.slice('OTEL_'.length).replace('_OTLP_TRACES_', '_OTLP_')
    const [isSupported, supportedValues] = RULES.get(name) ?? UNKNOWN_VARIABLE_RULE
    if (!isSupported(value))
      logger.warn('ignoring an environment variable with an unsupported value', {
        variable,
        supported: supportedValues,
      })
  }
}

function oneOf(...values: readonly string[]): VariableRule {
  return [(value) => values.includes(normalizeEnumValue(value)), values.join(', ')]
}

function listOf(...values: readonly string[]): VariableRule {
  const [isSupportedItem, supportedValues] = oneOf(...values)
  return [(value) => value.split(',').every(isSupportedItem), supportedValues]
}
