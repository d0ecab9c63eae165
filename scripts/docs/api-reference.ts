import { escapeTableCell } from './escape-table-cell.ts'
import { API_ERROR_CODES } from '#core/protocol/api-error-codes.ts'
import { API_PREFIX } from '#server/admin/api/api-routes.ts'
import { acceptsBoundTokens, getAdminScope } from '#server/admin/api/open-api.ts'
import type { Scope, DescribedOperation } from '#server/admin/api/operation.ts'
import { OPERATIONS } from '#server/node/features.ts'
import type { JsonSchema, PropertySchemas } from '#server/admin/api/schema.ts'

const SCOPES: Readonly<Record<Scope, string>> = {
  read: 'read',
  local: 'read, private',
  write: 'write',
}

/** Renders the API reference: every operation with its parameters, and every body schema. */
export function renderApiReference(): string {
  const schemas = new Map<string, JsonSchema>()
  for (const { response, body } of OPERATIONS) {
    for (const schema of [body?.json ?? {}, response.json]) collectSchemas(schema, schemas)
  }
  return [
    '# API',
    '',
    ...renderTable(
      ['request', 'description', 'access', 'admin scope', "with a tenant's token"],
      OPERATIONS.map((operation) => [
        `[${operation.method} ${operation.path}](#${operation.id.toLowerCase()})`,
        operation.summary,
        SCOPES[operation.scope],
        getAdminScope(operation),
        acceptsBoundTokens(operation) ? 'yes' : 'no',
      ]),
    ),
    '',
    ...renderErrorCodes(),
    ...OPERATIONS.flatMap(renderOperation),
    ...[...schemas].sort(([a], [b]) => (a < b ? -1 : 1)).flatMap(renderSchema),
  ].join('\n')
}

function renderErrorCodes(): string[] {
  const rows = Object.entries(API_ERROR_CODES).map(([code, [status, meaning]]) => [
    `\`${code}\``,
    String(status),
    meaning,
  ])
  return [
    '## Error codes',
    '',
    'Every [error response](../manage/api.md#handle-errors) has one of these codes.',
    '',
    ...renderTable(['code', 'status', 'meaning'], rows),
    '',
  ]
}

function renderOperation(operation: DescribedOperation): string[] {
  const { id, method, path, summary, description, params, query, body, response } = operation
  return [
    `## ${id}`,
    '',
    `\`${method} ${API_PREFIX}${path}\``,
    '',
    [summary, description].filter((text) => text !== undefined).join(' '),
    '',
    ...renderParameters({ ...params, ...query }),
    ...(body === undefined ? [] : [`Body: ${formatType(body.json)}.`, '']),
    `${operation.isStream ? 'Data of each event' : 'Response'}: ${formatType(response.json)}.`,
    '',
  ]
}

function renderParameters(parameters: PropertySchemas): string[] {
  const rows = Object.entries(parameters).map(([name, { json }]) => [
    `\`${name}\``,
    formatType(json),
    describeWithDefault(json),
  ])
  return rows.length === 0 ? [] : [...renderTable(['parameter', 'type', 'description'], rows), '']
}

function describeWithDefault({ description = '', default: defaultValue }: JsonSchema): string {
  return defaultValue === undefined
    ? description
    : `${description} Default: \`${String(defaultValue)}\`.`
}

function renderSchema([title, schema]: readonly [string, JsonSchema]): string[] {
  const rows = [...listPropertyRows(schema, '')]
  return [
    `## ${title}`,
    '',
    schema.description ?? '',
    '',
    ...renderTable(['property', 'type', 'description'], rows),
    '',
  ]
}

/** Yields a table row per property. Untitled nested objects are flattened into dotted paths. */
function* listPropertyRows(schema: JsonSchema, prefix: string): Generator<string[]> {
  const { properties = {}, required = [] } = schema
  for (const [name, property] of Object.entries(properties)) {
    const suffix = required.includes(name) ? '' : '; optional'
    yield [`\`${prefix}${name}\``, formatType(property) + suffix, property.description ?? '']
    if (property.title === undefined) yield* listPropertyRows(property, `${prefix}${name}.`)
    const { items } = property
    if (items !== undefined && items.title === undefined) {
      yield* listPropertyRows(items, `${prefix}${name}[].`)
    }
  }
}

/** Recursively adds every titled schema in `schema` to `schemas`. */
function collectSchemas(schema: JsonSchema, schemas: Map<string, JsonSchema>): void {
  const { title, properties = {}, items, additionalProperties } = schema
  if (title !== undefined) schemas.set(title, schema)
  for (const property of Object.values(properties)) collectSchemas(property, schemas)
  if (items !== undefined) collectSchemas(items, schemas)
  if (typeof additionalProperties === 'object') collectSchemas(additionalProperties, schemas)
}

function formatType(schema: JsonSchema): string {
  const { title, type = 'any', enum: enumValues, format, items, additionalProperties } = schema
  if (title !== undefined) return `[${title}](#${title.toLowerCase()})`
  if (enumValues !== undefined) return enumValues.map((enumValue) => `\`${enumValue}\``).join(', ')
  if (format === 'date-time') return 'time'
  if (items !== undefined) return `array of ${formatType(items)}`
  if (typeof additionalProperties === 'object') return `map of ${formatType(additionalProperties)}`
  return type
}

function renderTable(headings: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const renderRow = (cells: readonly string[]) => `| ${cells.map(escapeTableCell).join(' | ')} |`
  return [renderRow(headings), renderRow(headings.map(() => '---')), ...rows.map(renderRow)]
}
