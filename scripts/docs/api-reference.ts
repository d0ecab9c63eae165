import { API_PREFIX } from '../../src/server/admin/api/api-routes.ts'
import type { Scope, DescribedOperation } from '../../src/server/admin/api/operation.ts'
import { OPERATIONS } from '../../src/server/node/features.ts'
import type { JsonSchema, Members } from '../../src/server/admin/api/schema.ts'

const SCOPES: Readonly<Record<Scope, string>> = {
  read: 'read',
  local: 'read, private',
  write: 'write',
}

/** Renders the API reference: every operation with its parameters, and every body schema. */
export function apiReference(): string {
  const documents = new Map<string, JsonSchema>()
  for (const { response, body } of OPERATIONS) {
    for (const schema of [body?.json ?? {}, response.json]) collect(schema, documents)
  }
  return [
    '# API',
    '',
    ...tableOf(
      ['request', 'description', 'scope'],
      OPERATIONS.map(({ id, method, path, summary, scope }) => [
        `[${method} ${path}](#${id.toLowerCase()})`,
        summary,
        SCOPES[scope],
      ]),
    ),
    '',
    ...OPERATIONS.flatMap(operationPart),
    ...[...documents].sort(([a], [b]) => (a < b ? -1 : 1)).flatMap(documentPart),
  ].join('\n')
}

function operationPart(operation: DescribedOperation): string[] {
  const { id, method, path, summary, description, params, query, body, response } = operation
  return [
    `## ${id}`,
    '',
    `\`${method} ${API_PREFIX}${path}\``,
    '',
    [summary, description].filter((text) => text !== undefined).join(' '),
    '',
    ...parametersPart({ ...params, ...query }),
    ...(body === undefined ? [] : [`Body: ${typeText(body.json)}.`, '']),
    `${operation.isStream ? 'Data of each event' : 'Response'}: ${typeText(response.json)}.`,
    '',
  ]
}

function parametersPart(members: Members): string[] {
  const rows = Object.entries(members).map(([name, { json }]) => [
    `\`${name}\``,
    typeText(json),
    withDefault(json),
  ])
  return rows.length === 0 ? [] : [...tableOf(['parameter', 'type', 'description'], rows), '']
}

function withDefault({ description = '', default: initial }: JsonSchema): string {
  return initial === undefined ? description : `${description} Default: \`${String(initial)}\`.`
}

function documentPart([title, schema]: readonly [string, JsonSchema]): string[] {
  const rows = [...membersOf(schema, '')]
  return [
    `## ${title}`,
    '',
    schema.description ?? '',
    '',
    ...tableOf(['property', 'type', 'description'], rows),
    '',
  ]
}

/** Yields a table row per property. Untitled nested objects are flattened into dotted paths. */
function* membersOf(schema: JsonSchema, prefix: string): Generator<string[]> {
  const { properties = {}, required = [] } = schema
  for (const [name, member] of Object.entries(properties)) {
    const mark = required.includes(name) ? '' : '; optional'
    yield [`\`${prefix}${name}\``, typeText(member) + mark, member.description ?? '']
    if (member.title === undefined) yield* membersOf(member, `${prefix}${name}.`)
    const { items } = member
    if (items !== undefined && items.title === undefined) {
      yield* membersOf(items, `${prefix}${name}[].`)
    }
  }
}

/** Recursively adds every titled schema in `schema` to `documents`. */
function collect(schema: JsonSchema, documents: Map<string, JsonSchema>): void {
  const { title, properties = {}, items, additionalProperties } = schema
  if (title !== undefined) documents.set(title, schema)
  for (const member of Object.values(properties)) collect(member, documents)
  if (items !== undefined) collect(items, documents)
  if (typeof additionalProperties === 'object') collect(additionalProperties, documents)
}

function typeText(schema: JsonSchema): string {
  const { title, type = 'any', enum: words, format, items, additionalProperties } = schema
  if (title !== undefined) return `[${title}](#${title.toLowerCase()})`
  if (words !== undefined) return words.map((word) => `\`${word}\``).join(', ')
  if (format === 'date-time') return 'time'
  if (items !== undefined) return `array of ${typeText(items)}`
  if (typeof additionalProperties === 'object') return `map of ${typeText(additionalProperties)}`
  return type
}

function tableOf(headings: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell) => cell.replaceAll('|', String.raw`\|`)).join(' | ')} |`
  return [line(headings), line(headings.map(() => '---')), ...rows.map(line)]
}
