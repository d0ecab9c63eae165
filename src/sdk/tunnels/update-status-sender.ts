import type { MuxConnection } from '#io/mux/mux-connection.ts'
import { ShortMessageReader } from '#io/mux/short-message.ts'
import { STATUS_INTERVAL_MIN_MS, STATUS_PREFIX } from '#core/protocol/update-status.ts'

/** Retry delay when either end has no room for another stream. */
const RETRY_MS = 2_000

const NOOP_HANDLER = { data() {}, end() {}, drain() {}, reset() {} }

export interface UpdateStatusSource {
  /** The current status, encoded for the wire. */
  readonly report: string
  /** Calls `onChange` when the report may have changed. Returns a function that unsubscribes. */
  subscribe(onChange: () => void): () => void
}

/** Sends changes of the update status on one session (core/protocol/update-status.ts). */
export class UpdateStatusSender {
  /** Call when the session has closed. */
  readonly stop: () => void
  private readonly conn: MuxConnection
  private readonly source: UpdateStatusSource
  private confirmedReport: string | undefined
  /** True while a stream is open, and during the pause after it. */
  private isBusy = false

  constructor(conn: MuxConnection, source: UpdateStatusSource, handshakeReport?: string) {
    this.conn = conn
    this.source = source
    this.confirmedReport = handshakeReport
    this.stop = source.subscribe(() => this.sendIfChanged())
    // The status may have changed during the handshake.
    this.sendIfChanged()
  }

  private sendIfChanged(): void {
    const { report } = this.source
    const { isClosed, hasReceivedGoAway } = this.conn.session
    if (this.isBusy || report === this.confirmedReport || isClosed || hasReceivedGoAway) return
    this.isBusy = true
    const stream = this.conn.open(NOOP_HANDLER)
    if (stream === undefined) return this.resumeAfter(RETRY_MS)
    stream.attach(
      new ShortMessageReader(stream, 0, (response) => {
        this.confirmedReport = response === undefined ? undefined : report
        this.resumeAfter(response === undefined ? RETRY_MS : STATUS_INTERVAL_MIN_MS)
      }),
    )
    stream.write(Buffer.from(STATUS_PREFIX + report))
    stream.end()
  }

  private resumeAfter(delayMs: number): void {
    setTimeout(() => {
      this.isBusy = false
      this.sendIfChanged()
    }, delayMs).unref()
  }
}
