import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { agentConfig } from '#agent/settings.ts'
import { jsonSchema } from '#io/config/describe/json-schema.ts'
import type { Section } from '#io/config/schema/section.ts'
import { serverConfig } from '#server/settings.ts'
import { widenSchema } from './widen-schema.ts'

/** One of Piko's Helm charts, with the settings schema for its `config` value. */
interface Chart {
  readonly name: string
  readonly config: Section
  readonly reference: string
}

const CHARTS_DIR = 'deploy/helm'
const COMMON_TEMPLATES = 'templates/_common.tpl'

export const CHARTS: readonly Chart[] = [
  { name: 'piko', config: serverConfig, reference: 'server.md' },
  { name: 'piko-agent', config: agentConfig, reference: 'agent.md' },
]

type Json = Readonly<Record<string, unknown>>

/**
 * Matches chart values whose keys are defined by Kubernetes. The schema allows any key in these.
 */
const FREE_FORM_VALUES =
  /(resources|Probe|annotations|Annotations|labels|Labels|nodeSelector|affinity)$/

const ENUMS: Readonly<Record<string, readonly string[]>> = {
  pullPolicy: ['Always', 'IfNotPresent', 'Never'],
  configSource: ['pod', 'configMap'],
  externalTrafficPolicy: ['', 'Cluster', 'Local'],
  ipFamilyPolicy: ['', 'SingleStack', 'PreferDualStack', 'RequireDualStack'],
  type: ['ClusterIP', 'NodePort', 'LoadBalancer'],
}

/** The files default to null, so that the chart can tell an empty file from a missing one. */
const PUBLIC_KEYS_SCHEMA: Json = {
  type: 'object',
  additionalProperties: false,
  properties: { signing: { type: ['string', 'null'] }, admin: { type: ['string', 'null'] } },
}

/** Larger integers must be quoted, because Helm rounds them when it reads YAML. */
const SYSCTLS_SCHEMA: Json = {
  type: 'object',
  additionalProperties: { type: ['string', 'integer', 'null'], maximum: Number.MAX_SAFE_INTEGER },
}

const USAGE_NOTES = [
  'Keep your values in a file, and pass it to every `helm upgrade`. An unknown key is an error.',
  'To use `${VARIABLE}` in `config`, define it in `extraEnv` or `envFrom`, and set',
  '`extraArgs: [--config.expand-env]`.',
  '',
  'Both charts work as dependencies, also side by side, with the conditions `piko.enabled` and',
  "`piko-agent.enabled`. Set the agent's `config.connect.url`, because Service names start with",
  'your release name. If that name contains `piko-agent` or is longer than 43 characters, give one',
  'chart a `fullnameOverride`, so that their objects get different names.',
]

/** Generates each chart's values.schema.json, README and common templates, keyed by path. */
export function generateChartFiles(): ReadonlyMap<string, string> {
  const commonTemplates = readFileSync(join(CHARTS_DIR, 'piko', COMMON_TEMPLATES), 'utf8')
  return new Map(
    CHARTS.flatMap((chart) => {
      const directory = join(CHARTS_DIR, chart.name)
      const valuesYaml = readFileSync(join(directory, 'values.yaml'), 'utf8')
      return [
        [
          join(directory, 'values.schema.json'),
          buildValuesSchema(chart, parse(valuesYaml) as Json),
        ],
        [join(directory, 'README.md'), renderReadme(chart, valuesYaml)],
        [join(directory, COMMON_TEMPLATES), commonTemplates],
      ] as const
    }),
  )
}

/** Builds a strict values schema, so that a misspelt value fails when the chart is rendered. */
function buildValuesSchema({ config }: Chart, values: Json): string {
  const { $schema: _, ...settings } = jsonSchema(config, '')
  // Don't require any settings in `config`, because the chart itself provides some of them.
  delete (settings as { required?: unknown }).required
  const schema = inferSchema('', values) as { properties: Record<string, unknown> }
  const properties = {
    ...schema.properties,
    config: widenSchema(settings),
    // A parent chart passes these two: its global values, and the usual dependency condition.
    enabled: { type: 'boolean' },
    global: { type: 'object' },
  }
  const $schema = 'http://json-schema.org/draft-07/schema#'
  return `${JSON.stringify({ $schema, ...schema, properties }, null, 2)}\n`
}

function inferSchema(name: string, value: unknown): Json {
  if (name === 'publicKeys') return PUBLIC_KEYS_SCHEMA
  if (name === 'sysctls') return SYSCTLS_SCHEMA
  if (value === null) return { type: ['integer', 'null'], minimum: 1 }
  if (name === 'maxUnavailable') return { type: ['integer', 'string'], minimum: 0, pattern: '%$' }
  if (name === 'maxConnections') return { type: 'integer', minimum: 1 }
  if (Array.isArray(value)) return { type: 'array' }
  if (typeof value === 'object') return inferObjectSchema(name, value as Json)
  if (typeof value === 'number') return { type: 'integer', minimum: 0 }
  if (typeof value === 'boolean') return { type: 'boolean' }
  const enumValues = ENUMS[name]
  return enumValues === undefined ? { type: 'string' } : { type: 'string', enum: enumValues }
}

function inferObjectSchema(name: string, value: Json): Json {
  const entries = Object.entries(value)
  if (FREE_FORM_VALUES.test(name) || (name !== '' && entries.length === 0))
    return { type: 'object' }
  const properties = Object.fromEntries(
    entries.map(([key, child]) => [key, inferSchema(key, child)]),
  )
  return { type: 'object', additionalProperties: false, properties }
}

/** Renders a chart's README: a table of all values, built from the `# --` comments. */
function renderReadme({ name, reference }: Chart, valuesYaml: string): string {
  const description = /^description: (.*)$/m.exec(
    readFileSync(join(CHARTS_DIR, name, 'Chart.yaml'), 'utf8'),
  )
  const rows = parseValueRows(valuesYaml).map(
    ({ path, text, value }) => `| \`${path}\` | \`${value}\` | ${text} |`,
  )
  return [
    `# ${name}`,
    '',
    description?.[1] ?? '',
    '',
    'For usage, see [Kubernetes](../../../docs/deploy/kubernetes.md). For the settings under ' +
      '`config`, see the',
    `[reference](../../../docs/reference/${reference}).`,
    '',
    ...USAGE_NOTES,
    '',
    '| value | default | description |',
    '|---|---|---|',
    ...rows,
    '',
  ].join('\n')
}

interface ValueRow {
  readonly path: string
  readonly text: string
  readonly value: string
}

function parseValueRows(valuesYaml: string): ValueRow[] {
  const root = parse(valuesYaml) as Json
  const rows: ValueRow[] = []
  const path: string[] = []
  let text: string | undefined
  for (const line of valuesYaml.split('\n')) {
    const comment = /^ *# -- (.*)$/.exec(line)
    const key = /^( *)([A-Za-z]\w*):/.exec(line)
    if (comment !== null) text = comment[1]
    else if (key !== null) {
      const [, indent = '', name = ''] = key
      path.splice(indent.length / 2, path.length, name)
      if (text === undefined) continue
      const value = path.reduce<unknown>((parent, part) => (parent as Json)[part], root)
      rows.push({ path: path.join('.'), text, value: JSON.stringify(value) })
      text = undefined
    }
  }
  return rows
}
