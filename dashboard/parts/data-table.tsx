import type { ComponentChildren, JSX } from 'preact'

export interface Column<Row> {
  readonly title: string
  /** Stands above the column in place of the title. */
  readonly head?: ComponentChildren
  readonly cell: (row: Row) => ComponentChildren
  /** Numbers stand below each other. */
  readonly isNumber?: boolean
}

export interface DataTableProps<Row> {
  /** What the rows are, for screen readers. */
  readonly caption: string
  readonly columns: readonly Column<Row>[]
  readonly rows: readonly Row[]
  readonly keyOf: (row: Row) => string
}

/** Rows of one kind. On a narrow screen each row is a card with the titles beside the values. */
export function DataTable<Row>(props: DataTableProps<Row>): JSX.Element {
  const { caption, columns, rows, keyOf } = props
  const classOf = ({ isNumber }: Column<Row>) => (isNumber === true ? 'number' : undefined)
  return (
    <table>
      <caption class="hidden">{caption}</caption>
      <thead>
        <tr>
          {columns.map((column) => (
            <th key={column.title} scope="col" class={classOf(column)}>
              {column.head ?? column.title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={keyOf(row)}>
            {columns.map((column) => (
              <td key={column.title} class={classOf(column)} data-title={column.title}>
                {column.cell(row)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  )
}
