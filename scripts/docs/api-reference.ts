import { renderTable } from './markdown-table.ts'
import {
  type PropertyRow,
  type SchemaTable,
  shortenRepeatedProperties,
} from './repeated-properties.ts'
import { API_ERROR_CODES } from '#core/protocol/api-error-codes.ts'
import { API_PREFIX } from '#server/admin/api/api-routes.ts'
import { acceptsBoundTokens, getAdminScope } from '#server/admin/api/open-api.ts'
import type { Scope, DescribedOperation } from '#server/admin/api/operation.ts'
import { OPERATIONS } from '#server/node/features.ts'
import { type JsonSchema, object, type PropertySchemas } from '#server/admin/api/schema.ts'
import { WRITE_RESULT_PROPERTIES } from '#server/admin/api/property-schemas.ts'

const SCOPES: Readonly<Record<Scope, string>> = {
  read: 'read',
  local: 'read, private',
  write: 'write',
}

/** No operation returns exactly this, but it gives the shared properties a name to link to. */
const WRITE_RESULT = object(
  'WriteResult',
  'The properties that the response to every write of a record has.',
  WRITE_RESULT_PROPERTIES,
)

/** Renders the API reference: every operation with its parameters, and every body schema. */
export function renderApiReference(): string {
  const schemas = new Map<string, JsonSchema>()
  collectSchemas(WRITE_RESULT.json, schemas)
  for (const { response, body } of OPERATIONS) {
    for (const schema of [body?.json ?? {}, response.json]) collectSchemas(schema, schemas)
  }
  return [
    '# API',
    '',
    ...renderTable(
      ['request', 'access', 'admin scope', "with a tenant's token"],
      OPERATIONS.map((operation) => [
        `[${operation.method} ${operation.path}](#${operation.id.toLowerCase()})`,
        SCOPES[operation.scope],
        getAdminScope(operation),
        acceptsBoundTokens(operation) ? 'yes' : 'no',
      ]),
    ),
    '',
    ...renderErrorCodes(),
    ...OPERATIONS.flatMap(renderOperation),
    ...renderSchemas(schemas),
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
  return defaultValue === undefined || defaultValue === ''
    ? description
    : `${description} Default: \`${String(defaultValue)}\`.`
}

function renderSchemas(schemas: ReadonlyMap<string, JsonSchema>): string[] {
  const tables = [...schemas].map(([title, schema]) => ({
    title,
    description: schema.description ?? '',
    rows: [...listPropertyRows(schema, '')],
  }))
  return shortenRepeatedProperties(tables)
    .toSorted((a, b) => (a.title < b.title ? -1 : 1))
    .flatMap(renderSchema)
}

function renderSchema({ title, description, rows }: SchemaTable): string[] {
  const cells = rows.map((row) => [row.name, formatRowType(row), row.description])
  const table = renderTable(['property', 'type', 'description'], cells)
  return [`## ${title}`, '', description, '', ...table, '']
}

function formatRowType({ type, isOptional }: PropertyRow): string {
  return [type, isOptional ? 'optional' : ''].filter((text) => text !== '').join('; ')
}

/** Yields a table row per property. Untitled nested objects are flattened into dotted paths. */
function* listPropertyRows(schema: JsonSchema, prefix: string): Generator<PropertyRow> {
  const { properties = {}, required = [] } = schema
  for (const [name, property] of Object.entries(properties)) {
    yield {
      name: `\`${prefix}${name}\``,
      type: formatType(property),
      isOptional: !required.includes(name),
      description: property.description ?? '',
    }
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
