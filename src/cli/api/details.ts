import { wrapText } from '#io/config/describe/wrap.ts'
import { isObject } from '#std/shape.ts'
import { formatTerminalTable, withAge } from './terminal-table.ts'
import { formatCell, formatTable, type TableRow } from './text-table.ts'

/**
 * Formats an object for people: a line for each value, then a block for each nested object and a
 * table for each list of objects. Empty values are omitted. `width` is that of the terminal, if
 * any.
 */
export function formatDetails(document: object, width: number | undefined): string {
  const entries = Object.entries(document).filter(([, value]) => toCell(value) !== '')
  const values = entries.filter(([name, value]) => name === 'labels' || !isNested(value))
  const labelWidth = Math.max(...values.map(([name]) => formatLabel(name).length)) + 2
  const lines = values.flatMap(([name, value]) => {
    const cell = width === undefined ? toCell(value) : withAge(toCell(value))
    return wrapText(formatLabel(name).padEnd(labelWidth), formatCell(cell), width ?? Infinity)
  })
  const blocks = entries
    .filter((entry) => !values.includes(entry))
    .map(
      ([name, value]) => `${formatLabel(name)}\n${indent(formatNested(value, width && width - 2))}`,
    )
  return [lines.map((line) => `${line}\n`).join(''), ...blocks].filter(Boolean).join('\n')
}

/** Converts any JSON value to a table cell: a list to `a b`, and an object to `a=1 b=2`. */
export function toCell(value: unknown): TableRow[number] {
  if (Array.isArray(value)) return value.map((item) => toCell(item)).join(' ')
  if (!isObject(value)) return (value ?? '') as TableRow[number]
  return toCell(Object.entries(value).map(([name, item]) => `${name}=${toCell(item)}`))
}

export function indent(text: string): string {
  return text.replaceAll(/^(?=.)/gm, '  ')
}

function isNested(value: unknown): boolean {
  return isObject(Array.isArray(value) ? value[0] : value)
}

function formatNested(value: unknown, width: number | undefined): string {
  if (!Array.isArray(value)) return formatDetails(value as object, width)
  const items = value as readonly Record<string, unknown>[]
  if (
    items.some((item) =>
      Object.values(item).some((field) => Array.isArray(field) && isNested(field)),
    )
  )
    return items.map((item) => formatDetails(item, width)).join('\n')
  const names = [...new Set(items.flatMap((item) => Object.keys(item)))]
  const headings = names.map((name) => name.replace(/_id$/, '').replaceAll('_', ' ').toUpperCase())
  const rows = items.map((item) => names.map((name) => toCell(item[name])))
  return width === undefined
    ? formatTable(headings, rows)
    : formatTerminalTable({ headings, rows }, width)
}

function formatLabel(name: string): string {
  return `${formatCell(name.replaceAll('_', ' '))}:`
}
