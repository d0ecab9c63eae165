import { BoundedSet } from '#std/bounded-map.ts'
import { deriveEventId, type EventBus } from '../../base/events/event-bus.ts'
import type { NewEvent } from '../../base/events/event.ts'
import {
  getWarningThreshold,
  type CertificateList,
  type CertificateIssue,
} from './certificate-list.ts'

const CHECK_INTERVAL_MS = 1_000
const HOUR_MS = 3_600_000

/**
 * The maximum number of expiry events per hour for automatic certificates. Further events are
 * deferred to the next hour, so that they do not flood the event log.
 */
export const EVENTS_PER_HOUR_MAX = 20

/**
 * The capacity of the event deduplication set. An event must be remembered for as long as it could
 * recur, which is months.
 */
const REPORTED_KEYS_MAX = 50_000

/** Emits events for certificates that expire soon, so that a failed renewal is noticed. */
export class CertificateMonitor {
  private readonly bus: EventBus
  private readonly certificateList: Pick<CertificateList, 'issues'>
  /** Whether any node has already emitted the event with this id. */
  private readonly isAlreadyEmitted: (id: string) => boolean
  private readonly reportedKeys = new BoundedSet<string>(REPORTED_KEYS_MAX)
  private rateWindow = { endsMs: 0, names: 0 }
  private timer: NodeJS.Timeout | undefined

  constructor(
    bus: EventBus,
    certificateList: Pick<CertificateList, 'issues'>,
    isAlreadyEmitted: (id: string) => boolean,
  ) {
    this.bus = bus
    this.certificateList = certificateList
    this.isAlreadyEmitted = isAlreadyEmitted
  }

  start(): void {
    this.check()
    this.timer = setInterval(() => this.check(), CHECK_INTERVAL_MS).unref()
  }

  stop(): void {
    clearInterval(this.timer)
  }

  private check(): void {
    const nowMs = performance.now()
    if (nowMs >= this.rateWindow.endsMs) this.rateWindow = { endsMs: nowMs + HOUR_MS, names: 0 }
    for (const issue of this.certificateList.issues()) {
      const isAutomatic = issue.automatic !== undefined
      if (isAutomatic && this.rateWindow.names >= EVENTS_PER_HOUR_MAX) continue
      const event = this.buildNewEvent(issue)
      if (event === undefined) continue
      // Events emitted by other nodes count too, which makes the limit cluster-wide.
      if (isAutomatic) this.rateWindow.names += 1
      if (!this.isAlreadyEmitted(event.id)) this.bus.emit(event)
    }
  }

  /**
   * Builds the event, unless this process has already reported it. The id is stable across
   * restarts, so a receiver gets each of the three warnings once. For automatic certificates the id
   * is also the same on all nodes.
   */
  private buildNewEvent(issue: CertificateIssue): (NewEvent & { id: string }) | undefined {
    const { port, file, automatic, validity } = issue
    const thresholdDays = validity && getWarningThreshold(validity, Date.now())
    if (validity === undefined || thresholdDays === undefined) return undefined
    const subjectParts = automatic
      ? [automatic.name]
      : [this.bus.nodeId, port, ...(file ? [file] : [])]
    const idParts = [...subjectParts, String(validity.expiresMs), String(thresholdDays)]
    if (!this.reportedKeys.add(idParts.join(' '))) return undefined
    const type = 'certificate.expiring'
    const id = deriveEventId(type, ...idParts)
    const expiryTime = new Date(validity.expiresMs).toISOString()
    if (automatic === undefined) {
      return { type, id, subject: port, data: { expires: expiryTime, ...(file && { file }) } }
    }
    const { name, tenantId, source, error } = automatic
    const data = { expires: expiryTime, port, source, ...(error && { error }) }
    return { type, id, subject: name, tenantId, data }
  }
}
