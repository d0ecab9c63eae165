import { DAY_MS } from '../../std/duration.ts'
import { eventId, type EventBus } from '../events/event-bus.ts'

/** An event is reported when so many days are left. */
const WARNED_DAYS = [14, 7, 1]

const CHECK_MS = 3_600_000

/** The certificate of a port. */
export interface Certificate {
  readonly port: string
  /** The path of a certificate for certain host names. */
  readonly file?: string
  /** In milliseconds since 1970. */
  readonly expiresMs: number
}

/** Reports certificates that expire soon: a renewal that failed should not go unnoticed. */
export class CertificateWatch {
  private readonly bus: EventBus
  private readonly certificates: () => readonly Certificate[]
  private readonly reported = new Set<string>()
  private timer: NodeJS.Timeout | undefined

  constructor(bus: EventBus, certificates: () => readonly Certificate[]) {
    this.bus = bus
    this.certificates = certificates
  }

  start(): void {
    this.check()
    this.timer = setInterval(() => this.check(), CHECK_MS).unref()
  }

  stop(): void {
    clearInterval(this.timer)
  }

  private check(): void {
    const { bus, reported } = this
    for (const { port, file, expiresMs } of this.certificates()) {
      const leftMs = expiresMs - Date.now()
      const days = WARNED_DAYS.findLast((warned) => leftMs <= warned * DAY_MS)
      if (days === undefined) continue
      // The same after a restart, so that a receiver gets each of the three once.
      const certificate = [port, ...(file === undefined ? [] : [file]), String(expiresMs)]
      const id = eventId('certificate.expiring', bus.nodeId, ...certificate, String(days))
      if (reported.has(id)) continue
      reported.add(id)
      const expires = new Date(expiresMs).toISOString()
      const data = { expires, ...(file !== undefined && { file }) }
      bus.emit({ type: 'certificate.expiring', subject: port, data, id })
    }
  }
}
