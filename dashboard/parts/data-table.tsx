import type { ComponentChildren, JSX } from 'preact'

export interface Column<Row> {
  readonly title: string
  /** Custom header content, shown instead of the title. */
  readonly header?: ComponentChildren
  readonly cell: (row: Row) => ComponentChildren
  /** Right-aligns the column. */
  readonly isNumber?: boolean
}

export interface DataTableProps<Row> {
  /** Describes the table for screen readers. */
  readonly caption: string
  readonly columns: readonly Column<Row>[]
  readonly rows: readonly Row[]
  readonly getRowKey: (row: Row) => string
}

/** A generic table. On narrow screens, each row becomes a card with labelled values. */
export function DataTable<Row>(props: DataTableProps<Row>): JSX.Element {
  const { caption, columns, rows, getRowKey } = props
  const getCellClass = ({ isNumber }: Column<Row>) => (isNumber === true ? 'number' : undefined)
  return (
    <div class="table-scroller">
      <table>
        <caption class="hidden">{caption}</caption>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column.title} scope="col" class={getCellClass(column)}>
                {column.header ?? column.title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={getRowKey(row)}>
              {columns.map((column) => (
                <td key={column.title} class={getCellClass(column)} data-title={column.title}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}
