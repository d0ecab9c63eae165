/** A row in the table of an API schema. All texts are Markdown. */
export interface PropertyRow {
  readonly name: string
  readonly type: string
  readonly isOptional: boolean
  readonly description: string
}

export interface SchemaTable {
  readonly title: string
  readonly description: string
  readonly rows: readonly PropertyRow[]
}

/** Fewer shared properties than this are easier to read in place than behind a link. */
const SHARED_ROWS_MIN = 3

/**
 * Describes a block of properties that several schemas share only once, in the smallest of them.
 * In the others, the block's rows are replaced by its names and a link.
 */
export function shortenRepeatedProperties(tables: readonly SchemaTable[]): SchemaTable[] {
  const shortened: SchemaTable[] = []
  for (const table of tables.toSorted((a, b) => a.rows.length - b.rows.length)) {
    shortened.push({ ...table, rows: linkToSharedRows(table.rows, shortened) })
  }
  return shortened
}

function linkToSharedRows(
  rows: readonly PropertyRow[],
  others: readonly SchemaTable[],
): PropertyRow[] {
  // A schema for partial updates has the properties of another schema, but all are optional.
  const isPartial = rows.every((row) => row.isOptional)
  const matches = (row: PropertyRow) => (other: PropertyRow) =>
    isSame(row, other) && (isPartial || row.isOptional === other.isOptional)
  const [largest] = others
    .map(({ title, rows: otherRows }) => ({
      title,
      shared: rows.filter((row) => otherRows.some(matches(row))),
    }))
    .toSorted((a, b) => b.shared.length - a.shared.length)
  if (largest === undefined || largest.shared.length < SHARED_ROWS_MIN) return [...rows]
  const { title, shared } = largest
  const description = `As in [${title}](#${title.toLowerCase()}).`
  const name = shared.map((row) => row.name).join(', ')
  const isOptional = shared.every((row) => row.isOptional)
  const ownRows = rows.filter((row) => !shared.includes(row))
  return [...linkToSharedRows(ownRows, others), { name, type: '', isOptional, description }]
}

function isSame(a: PropertyRow, b: PropertyRow): boolean {
  return a.name === b.name && a.type === b.type && a.description === b.description
}
