/**
 * The `id:` value of an event stream, which a client returns to resume:
 *
 *     <event ID>.<log ID>.<time at which the client first opened the stream>
 *
 * A client may also send a bare event ID.
 */
export interface StreamCursor {
  /** The last event that the client received. */
  readonly eventId: string
  /** The log that sent it. Each node, and each restart, may order events differently. */
  readonly logId?: string | undefined
  /**
   * Older events are not replayed. The client never received them, so it would take one for news,
   * although it may already have a later event about the same subject.
   */
  readonly openedMs?: number | undefined
}

export function parseCursor(text: string): StreamCursor {
  const [eventId = '', logId, opened] = text.split('.')
  return { eventId, logId, openedMs: Number(opened) || undefined }
}

export function formatCursor({ eventId, logId, openedMs }: StreamCursor): string {
  return `${eventId}.${logId}.${openedMs}`
}
