import { wrapText } from '#io/config/describe/wrap.ts'
import { COLUMN_GAP, displayWidth, formatCell, formatTable, type TableRow } from './text-table.ts'

export interface Table {
  readonly headings: readonly string[]
  readonly rows: readonly TableRow[]
  /** The headings of the columns that a narrow terminal omits, the most useful one first. */
  readonly optional?: readonly string[] | undefined
}

const TIMESTAMP = /^\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)$/
const AGE_UNITS = Object.entries({ y: 31_536_000, d: 86_400, h: 3_600, m: 60 })

/**
 * Formats a table for a terminal, with ages instead of timestamps and without empty columns. Values
 * are never truncated, so that names can be copied. A column that does not fit is omitted if it is
 * optional, and otherwise moves below its row:
 *
 *     ENDPOINT   STATE    ERRORS
 *     shop       online        5
 *       last error: 502 connection refused
 */
export function formatTerminalTable(
  { headings, optional = [], ...table }: Table,
  width: number,
): string {
  const rows = table.rows.map((row) => row.map((cell) => withAge(cell)))
  const columns = headings
    .map((heading, index) => ({
      heading,
      index,
      cells: rows.map((row) => formatCell(row[index] ?? '')),
    }))
    .filter(({ cells }) => rows.length === 0 || cells.some((cell) => cell !== '-'))
  let remainingWidth = width + COLUMN_GAP.length
  const inline = columns
    .toSorted((a, b) => optional.indexOf(a.heading) - optional.indexOf(b.heading))
    .filter(({ heading, cells }, rank) => {
      const widest = cells.reduce((max, cell) => Math.max(max, displayWidth(cell)), heading.length)
      if (rank > 0 && widest + COLUMN_GAP.length > remainingWidth) return false
      remainingWidth -= widest + COLUMN_GAP.length
      return true
    })
    .sort((a, b) => a.index - b.index)
  const below = columns.filter(
    (column) => !inline.includes(column) && !optional.includes(column.heading),
  )
  const lines = formatTable(
    inline.map(({ heading }) => heading),
    rows.map((row) => inline.map(({ index }) => row[index] ?? '')),
  ).split('\n')
  const formatBelow = (row: number): string[] =>
    below.flatMap(({ heading, cells: { [row]: cell = '-' } }) =>
      cell === '-' ? [] : wrapText(`  ${heading.toLowerCase()}: `, cell, width),
    )
  return lines.flatMap((line, i) => [line].concat(formatBelow(i - 1))).join('\n')
}

/** Replaces a timestamp with its age. Other values are returned unchanged. */
export function withAge(cell: TableRow[number]): TableRow[number] {
  return typeof cell === 'string' && TIMESTAMP.test(cell) ? formatAge(cell) : cell
}

/** Formats a timestamp relative to now: `5m ago`, `in 3d`. */
export function formatAge(timestamp: string): string {
  const seconds = Math.round((Date.now() - Date.parse(timestamp)) / 1_000)
  const [unit = 's', unitSeconds = 1] =
    AGE_UNITS.find(([, size]) => Math.abs(seconds) >= 2 * size) ?? []
  const amount = `${Math.round(Math.abs(seconds) / unitSeconds)}${unit}`
  return seconds < 0 ? `in ${amount}` : `${amount} ago`
}
