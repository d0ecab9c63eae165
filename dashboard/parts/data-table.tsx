import type { ComponentChildren, JSX } from 'preact'

export interface Column<Row> {
  readonly title: string
  /** Custom header content, shown instead of the title. */
  readonly head?: ComponentChildren
  readonly cell: (row: Row) => ComponentChildren
  /** Right-aligns the column. */
  readonly isNumber?: boolean
}

export interface DataTableProps<Row> {
  /** Describes the table for screen readers. */
  readonly caption: string
  readonly columns: readonly Column<Row>[]
  readonly rows: readonly Row[]
  readonly keyOf: (row: Row) => string
}

/** A generic table. On narrow screens, each row becomes a card with labelled values. */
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
