import { formatDuration } from '#std/duration.ts'

const CLEAR_LINE = '\r\u001B[2K'

/**
 * Prints progress to stderr. On a terminal, a single line is updated in place. Otherwise each step
 * gets its own line.
 */
export class Progress {
  private readonly total: number
  private readonly startedMs = performance.now()
  private readonly isTerminal = process.stderr.isTTY
  private completedSteps = 0

  constructor(total: number) {
    this.total = total
  }

  step(label: string): void {
    const line = `[${this.completedSteps + 1}/${this.total}] ${label}${this.formatRemainingTime()}`
    process.stderr.write(this.isTerminal ? `${CLEAR_LINE}${line}` : `${line}\n`)
    this.completedSteps += 1
  }

  clear(): void {
    if (this.isTerminal) process.stderr.write(CLEAR_LINE)
  }

  /** Formats the estimated remaining time, assuming that all steps take about equally long. */
  private formatRemainingTime(): string {
    if (this.completedSteps < 3) return ''
    const perStepMs = (performance.now() - this.startedMs) / this.completedSteps
    const remainingSeconds = Math.round((perStepMs * (this.total - this.completedSteps)) / 1_000)
    return `, about ${formatDuration(remainingSeconds * 1_000)} left`
  }
}
