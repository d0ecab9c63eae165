import { expect, test } from 'vitest'
import { SecretText } from '../config/schema/secret-text.ts'
import { resolveCollector, resolveQueueLimits, resolveSampleRate } from './environment.ts'
import { parseHeaders } from './settings.ts'
import { warnAboutUnsupportedVariables } from './unsupported-variables.ts'

const config = (endpoint: string, headers = '') => ({
  endpoint,
  headers: new SecretText(headers),
  headersFile: '',
  sampleRate: undefined,
})

test('tracing is disabled if no collector is configured', () => {
  expect(resolveCollector(config(''), {})).toBeUndefined()
})

test.each(['http://collector:4318', 'http://collector:4318/', 'http://collector:4318/v1/traces'])(
  'tracing: accepts the collector endpoint %s',
  (endpoint) => {
    const collector = resolveCollector(config(endpoint, 'a=1, b=x%20y=z'), {})
    expect(collector).toMatchObject({
      url: 'http://collector:4318/v1/traces',
      headers: { a: '1', b: 'x y=z' },
    })
  },
)

test('tracing: the standard OTEL_* variables enable and disable tracing', () => {
  const OTEL_EXPORTER_OTLP_ENDPOINT = 'http://collector:4318'
  const none = config('')
  expect(resolveCollector(none, { OTEL_EXPORTER_OTLP_ENDPOINT })?.url).toBe(
    'http://collector:4318/v1/traces',
  )
  const off = { OTEL_EXPORTER_OTLP_ENDPOINT, OTEL_TRACES_EXPORTER: 'none' }
  expect(resolveCollector(none, off)).toBeUndefined()
  expect(resolveCollector(config('http://a'), { OTEL_SDK_DISABLED: 'true' })).toBeUndefined()
  expect(resolveCollector(none, { OTEL_EXPORTER_OTLP_ENDPOINT: 'nonsense' })).toBeUndefined()
})

test.each([
  [0.5, { OTEL_TRACES_SAMPLER: 'always_on' }, 0.5],
  [undefined, {}, 0.01],
  [undefined, { OTEL_TRACES_SAMPLER: 'parentbased_always_on' }, 1],
  [undefined, { OTEL_TRACES_SAMPLER: 'always_off' }, 0],
  [undefined, { OTEL_TRACES_SAMPLER: 'traceidratio', OTEL_TRACES_SAMPLER_ARG: '0.2' }, 0.2],
  [undefined, { OTEL_TRACES_SAMPLER: 'traceidratio', OTEL_TRACES_SAMPLER_ARG: '7' }, 0.01],
])('tracing: sample_rate %s with environment %o resolves to %d', (sampleRate, env, rate) => {
  expect(resolveSampleRate({ sampleRate }, env)).toBe(rate)
})

test('tracing: the batch size is capped at the queue size', () => {
  expect(resolveQueueLimits({ OTEL_BSP_MAX_QUEUE_SIZE: '100' })).toMatchObject({
    spansMax: 100,
    spansPerBatchMax: 100,
  })
  expect(resolveQueueLimits({ OTEL_BSP_MAX_QUEUE_SIZE: '-1' }).spansMax).toBeGreaterThan(100)
})

test.each(['a', '=1', 'a b=1', 'a=%', 'a=%0A', 'a=b\nc=d'])(
  'tracing: rejects the headers %j',
  (headers) => {
    expect(parseHeaders(headers)).toBeUndefined()
  },
)

test('tracing: config settings override OTEL trace-specific variables, which override generic OTEL variables', () => {
  const env = {
    OTEL_EXPORTER_OTLP_ENDPOINT: 'http://all',
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: 'http://traces/in',
    OTEL_EXPORTER_OTLP_HEADERS: 'a=1,b=1,c=1,broken',
    OTEL_EXPORTER_OTLP_TRACES_HEADERS: 'B=2,c=2',
    OTEL_EXPORTER_OTLP_COMPRESSION: 'GZIP',
    OTEL_EXPORTER_OTLP_TRACES_COMPRESSION: '',
    OTEL_EXPORTER_OTLP_CERTIFICATE: 'ca.pem',
  }
  expect(resolveCollector(config('', 'C=3'), env)).toEqual({
    url: 'http://traces/in',
    headers: { a: '1', b: '2', c: '3' },
    isCompressed: true,
    tls: { rootCas: 'ca.pem', cert: '', key: '' },
  })
})

function warned(endpoint: string, env: Record<string, string>): unknown[] {
  const variables: unknown[] = []
  const warn = (_text, fields) => void variables.push(fields.variable)
  warnAboutUnsupportedVariables({ endpoint }, { warn }, env)
  return variables
}

test.each([
  ['OTEL_EXPORTER_OTLP_PROTOCOL', 'grpc', 'HTTP/protobuf'],
  ['OTEL_EXPORTER_OTLP_TRACES_PROTOCOL', 'http/json', 'http/protobuf'],
  ['OTEL_EXPORTER_OTLP_ENDPOINT', 'collector:4317', 'http://collector:4318'],
  ['OTEL_EXPORTER_OTLP_COMPRESSION', 'zstd', 'gzip'],
  ['OTEL_EXPORTER_OTLP_HEADERS', 'Authorization: Bearer a', 'Authorization=Bearer%20a'],
  ['OTEL_EXPORTER_OTLP_TIMEOUT', '10s', '10000'],
  ['OTEL_TRACES_EXPORTER', 'zipkin', 'otlp'],
  ['OTEL_TRACES_SAMPLER', 'jaeger_remote', 'ParentBased_Always_On'],
  ['OTEL_TRACES_SAMPLER_ARG', '10%', '0.1'],
  ['OTEL_PROPAGATORS', 'tracecontext,b3', 'tracecontext, baggage'],
  ['OTEL_SDK_DISABLED', '1', 'false'],
  ['OTEL_BSP_SCHEDULE_DELAY', '9999999999', '100'],
  ['OTEL_CONFIG_FILE', 'otel.yaml', ''],
])(
  'tracing: warns about the invalid variable %s=%s but not about the valid value %j',
  (name, bad, good) => {
    expect(warned('http://a', { [name]: bad })).toEqual([name])
    expect(warned('http://a', { [name]: good })).toEqual([])
  },
)

test('tracing: does not warn about OTEL variables for other signals such as metrics, or if no endpoint is set', () => {
  expect(warned('', { OTEL_TRACES_EXPORTER: 'zipkin' })).toEqual([])
  expect(warned('http://a', { OTEL_METRICS_EXPORTER: 'prometheus' })).toEqual([])
  expect(warned('', { OTEL_EXPORTER_OTLP_ENDPOINT: 'collector:4317' })).toHaveLength(1)
})
