import { stringify } from 'yaml'
import type { ScalarTag } from 'yaml'
import type { OutputFormat } from './settings.ts'
import type { MissingNode } from '#server/cluster/rpc/gather.ts'
import { unreachable } from '#std/assert.ts'
import { formatTerminalTable, type Table } from './terminal-table.ts'
import { formatTable } from './text-table.ts'
import type { TableRow } from './text-table.ts'
import { escapeControls } from '#std/terminal-text.ts'

/** Command output that can be rendered as YAML, JSON or a table. */
export interface StatusDocument extends Table {
  /** The value for YAML and JSON output. Maps are printed as objects. */
  readonly value: unknown
  /** Whether YAML output ends with a blank line, as in the Go Piko. */
  readonly endsWithEmptyLine?: boolean
}

/** An RFC 3339 timestamp from a node. YAML has a timestamp type, so it is printed unquoted. */
export class Timestamp {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }

  toJSON(): string {
    return this.text
  }
}

const TIMESTAMP_TAG: ScalarTag = {
  tag: 'tag:yaml.org,2002:timestamp',
  default: true,
  identify: (value) => value instanceof Timestamp,
  resolve: (text) => text,
  stringify: ({ value }) => (value as Timestamp).text,
}

const YAML_OPTIONS = {
  aliasDuplicateObjects: false,
  indentSeq: false,
  lineWidth: 0,
  // YAML 1.1 parsers read an unquoted `no` as false, and `10:20` as a number.
  compat: 'yaml-1.1',
} as const

/** Renders a document. `width` is that of the terminal, if the output goes to one. */
export function renderStatus(
  document: StatusDocument,
  format: OutputFormat,
  width?: number,
): string {
  switch (format) {
    case 'yaml': {
      const trailingNewline = document.endsWithEmptyLine === true ? '\n' : ''
      const options = { ...YAML_OPTIONS, customTags: [TIMESTAMP_TAG] }
      const text = stringify(document.value, options)
      if (escapeControls(text) === text) return text + trailingNewline
      // The output contains control characters, which must be escaped. YAML only supports escape
      // sequences inside double quotes.
      const quotedYaml = stringify(document.value, {
        ...options,
        defaultStringType: 'QUOTE_DOUBLE',
      })
      return quotedYaml + trailingNewline
    }
    case 'json':
      return `${JSON.stringify(document.value, mapToObjectReplacer, 2)}\n`
    case 'table':
    case 'wide':
      return format === 'table' && width
        ? formatTerminalTable(document, width)
        : formatTable(document.headings, document.rows)
    default:
      return unreachable(format)
  }
}

/**
 * Renders the response to a mutating API call. As a table, it is a single row without
 * `missing_nodes`, which is reported as warnings instead.
 */
export function renderResult(result: object, format: OutputFormat): string {
  const properties = Object.entries(result).filter(([name]) => name !== 'missing_nodes')
  const headings = properties.map(([name]) => name.replaceAll('_', ' ').toUpperCase())
  const row = properties.map(([, value]) => value as TableRow[number])
  return renderStatus({ value: result, headings, rows: [row] }, format)
}

function mapToObjectReplacer(_key: string, value: unknown): unknown {
  return value instanceof Map ? Object.fromEntries(value) : value
}

/**
 * The response to a mutating API call. These properties are only present if the call changed a
 * replicated record.
 */
interface WriteResult {
  readonly durable?: boolean
  readonly missing_nodes?: readonly MissingNode[] | undefined
  readonly warnings?: readonly string[] | undefined
}

/** Yields warnings for standard error if a write may be lost or has not reached every node. */
export function* getWriteWarnings({
  durable,
  missing_nodes: missingNodes = [],
  warnings = [],
}: WriteResult) {
  for (const warning of warnings) yield `piko: warning: ${warning}\n`
  if (durable === false) {
    yield (
      'piko: warning: the node has not saved this change to disk, so it may be lost if all ' +
      'nodes stop; set state_dir, or check that it is writable\n'
    )
  }
  for (const { id, error } of missingNodes) {
    yield `piko: warning: node ${id} has not applied this change yet: ${error}\n`
  }
}
