/** The columns of a row, in files and between nodes. New ones are added at the end. */
const COLUMNS = ['requests', 'receivedBytes', 'sentBytes', 'connectionMs', 'tunnelMs'] as const

type Column = (typeof COLUMNS)[number]

/** What was used: whole numbers that only grow. */
export interface Usage extends Record<Column, number> {
  /** Requests and connections that ended. */
  requests: number
  /** Heads and bodies of requests, and the bytes of connections; those of the access log. */
  receivedBytes: number
  /** The bodies of responses. */
  sentBytes: number
  /** How long requests and connections lasted, added up. */
  connectionMs: number
  /** How long tunnels were connected, added up. */
  tunnelMs: number
}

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

/** What is no whole number counts as 0. */
export function usageOf(row: UsageRow): Usage {
  const usage = noUsage()
  for (const [i, column] of COLUMNS.entries()) {
    const value = row[i]
    if (Number.isSafeInteger(value)) usage[column] = value as number
  }
  return usage
}
