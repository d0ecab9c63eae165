import { COLUMNS, wrapped } from '../../src/config/describe/wrap.ts'
import { OPERATIONS } from '../../src/server/node/features.ts'
import type { JsonSchema } from '../../src/server/admin/api/schema.ts'

/** The operations that `piko/admin` calls. */
const CALLED: ReadonlySet<string> = new Set(['followEvents', 'getEndpoint', 'listEndpoints'])

/** Names that mean something else in programs. */
const NAMES: Readonly<Record<string, string>> = { Event: 'PikoEvent' }

/** Documents that only the SDK sees. */
const INTERNAL: ReadonlySet<string> = new Set(['Endpoints'])

/** The types of the API's documents for the SDK, by the path of their file. */
export function sdkDocuments(): ReadonlyMap<string, string> {
  const declarations = new Map<string, string>()
  for (const { id, response } of OPERATIONS) {
    if (CALLED.has(id)) typeOf(response.json, '', declarations)
  }
  const parts = [...declarations].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, text]) => text)
  const origin = '// Written by `npm run docs` from the operations in src/server/admin/api.'
  const text = `${[origin, ...parts].join('\n\n')}\n`.replaceAll(/ +$/gm, '')
  return new Map([['src/sdk/admin/documents.ts', text]])
}

/** The TypeScript of a schema. Those with a title become declarations. */
function typeOf(schema: JsonSchema, indent: string, declarations: Map<string, string>): string {
  const { title, ...untitled } = schema
  const { type, enum: words, items, properties, additionalProperties } = untitled
  if (title !== undefined) {
    const name = NAMES[title] ?? title
    const body = typeOf(untitled, '', declarations)
    const text = `${comment(schema, '')}export interface ${name} ${body}`
    if (!INTERNAL.has(title)) declarations.set(name, text)
    return name
  }
  if (words !== undefined) return unionOf(words, indent)
  if (items !== undefined) return `readonly ${typeOf(items, indent, declarations)}[]`
  if (properties !== undefined) return objectOf(schema, indent, declarations)
  if (typeof additionalProperties === 'object') {
    return `Readonly<Record<string, ${typeOf(additionalProperties, indent, declarations)}>>`
  }
  if (type === undefined) return 'unknown'
  return type === 'integer' ? 'number' : type
}

function objectOf(
  { properties = {}, required = [] }: JsonSchema,
  indent: string,
  declarations: Map<string, string>,
): string {
  const inner = `${indent}  `
  const members = Object.entries(properties).map(([name, member]) => {
    const mark = required.includes(name) ? '' : '?'
    const value = typeOf(member, inner, declarations)
    return `${comment(member, inner)}${inner}readonly ${name}${mark}: ${value}\n`
  })
  return `{\n${members.join('')}${indent}}`
}

function unionOf(words: readonly string[], indent: string): string {
  const quoted = words.map((word) => `'${word}'`)
  const line = quoted.join(' | ')
  const isShort = line.length < COLUMNS / 2
  return isShort ? line : quoted.map((word) => `\n${indent}  | ${word}`).join('')
}

function comment({ description = '' }: JsonSchema, indent: string): string {
  if (description === '') return ''
  const line = `${indent}/** ${description} */`
  if (line.length <= COLUMNS) return `${line}\n`
  const prefix = `${indent} * `
  const lines = wrapped('', description, COLUMNS - prefix.length).map((text) => prefix + text)
  return [`${indent}/**`, ...lines, `${indent} */`, ''].join('\n')
}
