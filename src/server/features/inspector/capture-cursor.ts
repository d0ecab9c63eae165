/** The number of the last request that a client has, by the id of its log. */
export type CaptureCursor = Readonly<Record<string, number>>

export function cursorOf(cursor: CaptureCursor): string {
  return Buffer.from(JSON.stringify(cursor)).toString('base64url')
}

/** A text that is no cursor begins at the start. */
export function readCursor(text = ''): CaptureCursor {
  try {
    const parsed: unknown = JSON.parse(Buffer.from(text, 'base64url').toString())
    const entries = Object.entries(parsed as object)
    return Object.fromEntries(entries.filter(([, number]) => Number.isSafeInteger(number)))
  } catch {
    return {}
  }
}
