import { formatDuration } from '#std/duration.ts'
import { describeError } from '#std/errors.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'
import type { ClientLogger } from '../connect/connect-options.ts'
import type { PikoError } from '../connect/piko-error.ts'

/** Minimum interval between warnings with the same disconnect reason. */
const REPEAT_INTERVAL_MS = 60_000

/**
 * This many consecutive losses at about the same age suggest a proxy's connection age limit. A
 * tunnel younger than `minMs` may never have worked: the keep-alive timeout is a fixed age too.
 */
const SAME_AGE = { count: 3, minMs: 12_000, toleranceMs: 1_500, toleranceFraction: 0.02 } as const

export interface DisconnectInfo {
  readonly reason: PikoError
  readonly retryMs: number
  /** True if the disconnect is expected, and so never logged as a warning. */
  readonly isExpected: boolean
  readonly address?: string | undefined
  /** Extra log fields that tell the operator how to fix the problem. */
  readonly advice?: Readonly<Record<string, string>> | undefined
}

/** Logs why a tunnel is down: a new reason as a warning, and repeats at debug level. */
export class DisconnectLog {
  private readonly logger: ClientLogger | undefined
  private readonly logFields: Readonly<Record<string, string>>
  /** Suppresses repeated warnings for the most recent disconnect reason. */
  private readonly repeatFilter = new RepeatFilter(REPEAT_INTERVAL_MS, 1)
  private sameAgeLosses = { ageMs: 0, count: 0 }

  constructor(logger: ClientLogger | undefined, logFields: Readonly<Record<string, string>>) {
    this.logger = logger
    this.logFields = logFields
  }

  /**
   * Clears the last logged reason, so that the next disconnect is logged as a warning. Called when
   * the tunnel reconnects.
   */
  reset(): void {
    this.repeatFilter.clear()
  }

  /** Logs that an unresponsive tunnel is keeping its streams open. */
  logUnresponsive(streamCount: number): void {
    this.logger?.info('silent tunnel keeps its streams', {
      ...this.logFields,
      streams: streamCount,
    })
  }

  logResumed(): void {
    this.logger?.info('unresponsive tunnel recovered', this.logFields)
  }

  /** Logs that an unresponsive tunnel closed without recovering. */
  logClosed(error: Error): void {
    this.logger?.warn('unresponsive tunnel closed', {
      ...this.logFields,
      reason: describeError(error),
    })
  }

  logRotationFailure(error: PikoError): void {
    const reason = describeError(error)
    if (!this.repeatFilter.isNew(`rotation: ${reason}`, performance.now())) return
    this.logger?.warn('cannot replace the tunnel before connect.max_age', {
      ...this.logFields,
      reason,
    })
  }

  /**
   * Records the age of a lost tunnel, and warns once if tunnels keep closing at that age. `idleMs`
   * is how long the tunnel had been silent because of `connect.keep_alive`.
   */
  recordAge(ageMs: number, idleMs = 0): void {
    if (ageMs < SAME_AGE.minMs) return
    const toleranceMs = Math.max(SAME_AGE.toleranceMs, ageMs * SAME_AGE.toleranceFraction)
    if (Math.abs(ageMs - this.sameAgeLosses.ageMs) > toleranceMs)
      this.sameAgeLosses = { ageMs, count: 0 }
    this.sameAgeLosses.count += 1
    if (this.sameAgeLosses.count !== SAME_AGE.count) return
    const age = formatDuration(Math.round(ageMs / 1_000) * 1_000)
    this.logger?.warn('tunnels keep closing at the same age', {
      ...this.logFields,
      age,
      hint:
        ageMs - idleMs < SAME_AGE.minMs && idleMs > 0
          ? 'a proxy or NAT may drop idle connections: lower connect.keep_alive (SDK: keepAliveMs)'
          : `a proxy may limit connection age: set connect.max_age (SDK: maxAgeMs) to ${age}`,
    })
  }

  write({ reason, retryMs, isExpected, address, advice }: DisconnectInfo): void {
    const text = describeError(reason)
    const level = !isExpected && this.repeatFilter.isNew(text, performance.now()) ? 'warn' : 'debug'
    this.logger?.[level]('disconnected', {
      ...this.logFields,
      reason: text,
      code: reason.code,
      'retry-in': formatDuration(retryMs),
      ...(address !== undefined && { address }),
      ...advice,
    })
  }
}
