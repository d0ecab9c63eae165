import { wrapText } from '#io/config/describe/wrap.ts'
import { type AuditChanges, formatAuditChanges } from '#server/base/events/admin-action.ts'
import type { CommandContext } from '#io/command/command.ts'
import { formatDetails, indent, toCell } from './details.ts'
import type { OutputFormat } from './settings.ts'
import { getWriteWarnings, renderResult, renderStatus } from './status-output.ts'
import { formatCell } from './text-table.ts'
import type { Collection } from './api-session.ts'

/** The properties of a write's result that are reported separately. */
const REPORTED_PROPERTIES = new Set([
  'durable',
  'missing_nodes',
  'warnings',
  'changed',
  'changes',
  'changes_omitted',
  'effect',
])

/** Prints the results of a command in the requested format. */
export class ApiOutput {
  private readonly context: CommandContext
  private readonly format: OutputFormat
  /** Whether the format is meant for people. */
  readonly isTable: boolean
  /** The width that the output must fit, if any. */
  readonly width: number | undefined

  constructor(context: CommandContext, format: OutputFormat) {
    this.context = context
    this.format = format
    this.isTable = format === 'table' || format === 'wide'
    this.width = format === 'table' ? context.columns || undefined : undefined
  }

  /** Prints a list. `document` replaces the list in JSON and YAML. */
  list<Item>(
    { key, label = key, columns, optional }: Omit<Collection<Item>, 'command' | 'route' | 'id'>,
    items: readonly Item[],
    document: object = items,
  ): void {
    const { context, format, width } = this
    if (items.length === 0 && width !== undefined) return context.warn(`No ${label} found.\n`)
    const rows = items.map((item) =>
      Object.values(columns).map((column) =>
        toCell(typeof column === 'function' ? column(item) : item[column]),
      ),
    )
    context.print(
      renderStatus(
        { value: document, headings: Object.keys(columns), rows, optional },
        format,
        width,
      ),
    )
  }

  /** Prints one object. People get `view` instead. */
  details(document: object, view: object = document): void {
    const { context, format, width } = this
    context.print(
      this.isTable
        ? formatDetails({ ...view, missing_nodes: [] }, width)
        : renderResult(document, format),
    )
  }

  /** Prints the result of a write. `summary` says what was done: `node "n2" drained`. */
  written(summary: string, result: object): void {
    const { context, format, width } = this
    for (const warning of getWriteWarnings(result)) context.warn(warning)
    if (!this.isTable) context.print(renderResult(result, format))
    else {
      const details = Object.entries(result).filter(
        ([name, value]) =>
          !REPORTED_PROPERTIES.has(name) && !summary.includes(`"${String(value)}"`),
      )
      this.line('', summary)
      context.print(indent(formatDetails(Object.fromEntries(details), width && width - 2)))
      // The summary covers a creation. The old values of anything else may be needed to undo it.
      const { changes = [], ...rest } = result as Partial<AuditChanges>
      const replaced = changes.filter(({ before }) => before !== null)
      for (const line of formatAuditChanges({ ...rest, changes: replaced })) this.line('  ', line)
    }
  }

  /** Prints text after a title, wrapped to the terminal. */
  line(title: string, text: string): void {
    this.context.print(`${wrapText(title, formatCell(text), this.width ?? Infinity).join('\n')}\n`)
  }

  /**
   * Prints items as they arrive, until they end or the reader closes the output. JSON has one item
   * per line. `printRow` prints an item for people.
   */
  async stream<Item>(items: AsyncIterable<Item>, printRow: (item: Item) => void): Promise<void> {
    const { context, format } = this
    const printAll = async (): Promise<void> => {
      for await (const item of items) {
        if (this.isTable) printRow(item)
        else
          context.print(
            format === 'json' ? `${JSON.stringify(item)}\n` : renderResult([item], format),
          )
      }
    }
    await Promise.race([printAll(), ...(context.outputClosed ? [context.outputClosed] : [])])
  }
}

/** Formats the local time of day, as the title of a streamed line. */
export function formatClock(timestamp: string): string {
  return `${new Date(timestamp).toTimeString().slice(0, 8)}  `
}
