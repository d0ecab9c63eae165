import { formatDuration } from '../../std/duration.ts'
import { describeError } from '../../std/errors.ts'
import { RepeatFilter } from '../../std/repeat-filter.ts'
import type { ClientLogger } from '../connect/connect-options.ts'
import type { PikoError } from '../connect/piko-error.ts'

/** How often the log repeats why a tunnel cannot be opened. */
const SAME_REASON_MS = 60_000

export interface Disconnect {
  readonly reason: PikoError
  readonly retryMs: number
  /** Whether the disconnect is part of normal operation, and so never worth a warning. */
  readonly isNormal: boolean
  /** Further fields: what the operator can do about it. */
  readonly advice?: Readonly<Record<string, string>> | undefined
}

/** Logs why a tunnel is down: a new reason as a warning, a repeated one at level debug. */
export class DisconnectLog {
  private readonly logger: ClientLogger | undefined
  private readonly about: Readonly<Record<string, string>>
  /** The reason that was logged last. */
  private readonly lastReason = new RepeatFilter(SAME_REASON_MS, 1)

  constructor(logger: ClientLogger | undefined, about: Readonly<Record<string, string>>) {
    this.logger = logger
    this.about = about
  }

  /** The tunnel is open again: every reason is new. */
  reset(): void {
    this.lastReason.clear()
  }

  /** The lost tunnel keeps its streams. */
  silent(streams: number): void {
    this.logger?.info('silent tunnel keeps its streams', { ...this.about, streams })
  }

  resumed(): void {
    this.logger?.info('silent tunnel responds again', this.about)
  }

  /** The tunnel has ended before it responded again. */
  gaveUp(error: Error): void {
    this.logger?.warn('silent tunnel ended', { ...this.about, reason: describeError(error) })
  }

  write({ reason, retryMs, isNormal, advice }: Disconnect): void {
    const text = describeError(reason)
    const level = !isNormal && this.lastReason.isNew(text, performance.now()) ? 'warn' : 'debug'
    this.logger?.[level]('disconnected', {
      ...this.about,
      reason: text,
      code: reason.code,
      'retry-in': formatDuration(retryMs),
      ...advice,
    })
  }
}
