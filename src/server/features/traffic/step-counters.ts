/** Column numbers must be below this. */
const COLUMNS_MAX = 256

/**
 * A sparse table of counters, by time interval (step) and column. Only non-zero counters take
 * memory, 16 bytes each, so that thousands of endpoints can each have a table.
 */
export class StepCounters {
  /** Pairs of a key, `step * COLUMNS_MAX + column`, and a count. The newest step comes last. */
  private readonly cells: number[] = []

  get isEmpty(): boolean {
    return this.cells.length === 0
  }

  add(step: number, column: number, count: number): void {
    const { cells } = this
    const firstKey = step * COLUMNS_MAX
    for (let i = cells.length - 2; i >= 0; i -= 2) {
      const offset = (cells[i] as number) - firstKey
      if (offset < 0 || offset >= COLUMNS_MAX) break
      if (offset !== column) continue
      cells[i + 1] = (cells[i + 1] as number) + count
      return
    }
    cells.push(firstKey + column, count)
  }

  /** Visits the counters in an inclusive range of steps. A counter may be split over visits. */
  visit(
    firstStep: number,
    lastStep: number,
    visitor: (step: number, column: number, count: number) => void,
  ): void {
    const { cells } = this
    for (let i = 0; i < cells.length; i += 2) {
      const key = cells[i] as number
      const step = Math.floor(key / COLUMNS_MAX)
      if (step >= firstStep && step <= lastStep)
        visitor(step, key - step * COLUMNS_MAX, cells[i + 1] as number)
    }
  }

  /** Returns each column's total, as an array with holes for unused columns. */
  sum(firstStep: number, lastStep = Infinity): (number | undefined)[] {
    const totals: number[] = []
    this.visit(firstStep, lastStep, (_step, column, count) => {
      totals[column] = (totals[column] ?? 0) + count
    })
    return totals
  }

  /** Drops all steps outside this inclusive range. */
  retain(firstStep: number, lastStep: number): void {
    const { cells } = this
    let length = 0
    this.visit(firstStep, lastStep, (step, column, count) => {
      cells[length++] = step * COLUMNS_MAX + column
      cells[length++] = count
    })
    cells.length = length
  }
}
