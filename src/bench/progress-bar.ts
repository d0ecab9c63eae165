const BAR_WIDTH = 30
const REDRAW_INTERVAL_MS = 100
const CLEAR_LINE = '\r\u001B[2K'

/** The terminal that the progress bar is drawn on. */
export interface ProgressTerminal {
  write(text: string): unknown
}

/** Shows a progress bar and updates it until the returned function is called. */
export function showProgress(
  terminal: ProgressTerminal,
  total: number,
  getDoneCount: () => number,
): () => void {
  const draw = (): unknown =>
    terminal.write(`${CLEAR_LINE}${formatProgressLine(getDoneCount(), total)}`)
  const timer = setInterval(draw, REDRAW_INTERVAL_MS)
  draw()
  return () => {
    clearInterval(timer)
    terminal.write(CLEAR_LINE)
  }
}

/** Formats a progress line such as `[███████               ]  23%  23000/100000`. */
export function formatProgressLine(doneCount: number, total: number): string {
  const fraction = total === 0 ? 1 : Math.min(1, doneCount / total)
  const filledWidth = Math.floor(fraction * BAR_WIDTH)
  const bar = '█'.repeat(filledWidth).padEnd(BAR_WIDTH)
  return `[${bar}] ${String(Math.floor(fraction * 100)).padStart(3)}%  ${doneCount}/${total}`
}
