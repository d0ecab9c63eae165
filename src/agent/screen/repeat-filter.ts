/** A line is printed this many times in full, so that someone who retries by hand sees each try. */
const PRINTED_MAX = 3
/** A line that has not occurred for this long is no longer a repeat. */
const QUIET_MS = 10_000
/** How often the count of a line that keeps repeating is printed. */
const SUMMARY_INTERVAL_MS = 30_000
const TRACKED_MAX = 100

/** Prints a line. `note` is empty, or says how many repeats the line stands for. */
type PrintLine = (note: string) => void

interface Repeats {
  /** Prints the latest occurrence. */
  print: PrintLine
  total: number
  /** The occurrences that have been neither printed nor counted in a summary. */
  pending: number
  lastSeenMs: number
  lastPrintedMs: number
}

/** Collapses the repeats of a line into one line with a count, even between other lines. */
export class RepeatFilter {
  /** Ordered from least to most recently seen. */
  private readonly lines = new Map<string, Repeats>()

  /** Prints a line, or counts it if lines with this key keep occurring. */
  add(key: string, print: PrintLine, nowMs: number): void {
    const line = this.lines.get(key) ?? { total: 0, pending: 0, lastPrintedMs: nowMs }
    const repeats = { ...line, print, total: line.total + 1, lastSeenMs: nowMs }
    this.lines.delete(key)
    this.lines.set(key, repeats)
    if (repeats.total > PRINTED_MAX) repeats.pending += 1
    else print('')
    if (this.lines.size > TRACKED_MAX) this.printDue(nowMs)
  }

  /** Prints the counts that are due, and forgets the lines that have stopped repeating. */
  printDue(nowMs: number): void {
    for (const [key, repeats] of this.lines) {
      const isOver = this.lines.size > TRACKED_MAX || nowMs - repeats.lastSeenMs >= QUIET_MS
      if (isOver) this.lines.delete(key)
      else if (nowMs - repeats.lastPrintedMs < SUMMARY_INTERVAL_MS) continue
      repeats.lastPrintedMs = nowMs
      printCount(repeats)
    }
  }

  /** Prints all counts, and forgets all lines. */
  flush(): void {
    for (const repeats of this.lines.values()) printCount(repeats)
    this.lines.clear()
  }
}

function printCount(repeats: Repeats): void {
  if (repeats.pending > 0) repeats.print(`  (${repeats.pending} more)`)
  repeats.pending = 0
}
