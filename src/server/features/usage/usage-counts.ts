/** The order of the counts in a row, in files and between nodes. Add new columns at the end. */
const COLUMNS = ['requests', 'receivedBytes', 'sentBytes', 'connectionMs', 'tunnelMs'] as const

type Column = (typeof COLUMNS)[number]

/** What was used: whole numbers that only grow. */
export interface Usage extends Record<Column, number> {
  /** Requests and connections that ended. */
  requests: number
  /** Bytes from clients, as the access log counts them: heads, bodies and connections. */
  receivedBytes: number
  /** Bytes to clients: bodies of responses, and connections. */
  sentBytes: number
  /** How long requests and connections lasted, added up. */
  connectionMs: number
  /** How long tunnels were connected, added up. */
  tunnelMs: number
}

/** A Usage as JSON, in the order of COLUMNS. */
export type UsageRow = readonly number[]

export function noUsage(): Usage {
  return { requests: 0, receivedBytes: 0, sentBytes: 0, connectionMs: 0, tunnelMs: 0 }
}

export function addUsage(to: Usage, from: Readonly<Usage>): void {
  for (const column of COLUMNS) to[column] += from[column]
}

export function rowOf(usage: Readonly<Usage>): UsageRow {
  return COLUMNS.map((column) => usage[column])
}

/** Reads a row. A value that is missing or is not an integer counts as 0. */
export function usageOf(row: UsageRow): Usage {
  const usage = noUsage()
  for (const [i, column] of COLUMNS.entries()) {
    const value = row[i]
    if (Number.isSafeInteger(value)) usage[column] = value as number
  }
  return usage
}
