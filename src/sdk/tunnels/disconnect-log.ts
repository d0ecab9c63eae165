import { formatDuration } from '../../std/duration.ts'
import { describeError } from '../../std/errors.ts'
import { RepeatFilter } from '../../std/repeat-filter.ts'
import type { ClientLogger } from '../connect/connect-options.ts'
import type { PikoError } from '../connect/piko-error.ts'

/** Minimum interval between warnings with the same disconnect reason. */
const REPEAT_INTERVAL_MS = 60_000

export interface DisconnectInfo {
  readonly reason: PikoError
  readonly retryMs: number
  /** True if the disconnect is expected, and so never logged as a warning. */
  readonly isExpected: boolean
  /** Extra log fields that tell the operator how to fix the problem. */
  readonly advice?: Readonly<Record<string, string>> | undefined
}

/** Logs why a tunnel is down: a new reason as a warning, and repeats at debug level. */
export class DisconnectLog {
  private readonly logger: ClientLogger | undefined
  private readonly logFields: Readonly<Record<string, string>>
  /** Suppresses repeated warnings for the most recent disconnect reason. */
  private readonly repeatFilter = new RepeatFilter(REPEAT_INTERVAL_MS, 1)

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

  write({ reason, retryMs, isExpected, advice }: DisconnectInfo): void {
    const text = describeError(reason)
    const level = !isExpected && this.repeatFilter.isNew(text, performance.now()) ? 'warn' : 'debug'
    this.logger?.[level]('disconnected', {
      ...this.logFields,
      reason: text,
      code: reason.code,
      'retry-in': formatDuration(retryMs),
      ...advice,
    })
  }
}
