/** The column order of a row, both in files and on the wire. Add new columns at the end. */
const COLUMNS = ['requests', 'receivedBytes', 'sentBytes', 'connectionMs', 'tunnelMs'] as const

type Column = (typeof COLUMNS)[number]

/** Usage counters: integers that only increase. */
export interface Usage extends Record<Column, number> {
  /** The number of completed requests and connections. */
  requests: number
  /**
   * Bytes received from clients, as counted in the access log: request heads, bodies and connection
   * data.
   */
  receivedBytes: number
  /** Bytes sent to clients: response bodies and connection data. */
  sentBytes: number
  /** The total duration of requests and connections. */
  connectionMs: number
  /** The total time that tunnels were connected. */
  tunnelMs: number
}

/** The serialized form of a Usage, in COLUMNS order. */
export type UsageRow = readonly number[]

export function createUsage(): Usage {
  return { requests: 0, receivedBytes: 0, sentBytes: 0, connectionMs: 0, tunnelMs: 0 }
}

export function addUsage(target: Usage, source: Readonly<Usage>): void {
  for (const column of COLUMNS) target[column] += source[column]
}

export function toUsageRow(usage: Readonly<Usage>): UsageRow {
  return COLUMNS.map((column) => usage[column])
}

/** Parses a row. A missing or non-integer value counts as 0. */
export function parseUsageRow(row: UsageRow): Usage {
  const usage = createUsage()
  for (const [i, column] of COLUMNS.entries()) {
    const value = row[i]
    if (Number.isSafeInteger(value)) usage[column] = value as number
  }
  return usage
}
