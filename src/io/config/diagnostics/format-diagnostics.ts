import type { ConfigError, ConfigDiagnostic } from './diagnostic.ts'
import { COLUMNS, wrapText } from '../describe/wrap.ts'

/** How many characters of context to show on each side of an error in a long line. */
const CONTEXT_COLUMNS = 60

/**
 * Formats each problem as a block of text:
 *
 *     piko.yaml:3:12: proxy: timeout is not a duration
 *         3 |   timeout: 30
 *           |            ^^
 *       allowed: a duration, such as 100ms, 30s or 1m30s
 */
export function formatDiagnostics({ problems }: ConfigError): string {
  return problems.map(formatDiagnostic).join('\n\n')
}

export function formatDiagnostic(diagnostic: ConfigDiagnostic): string {
  const { found, allowed, suggestion, sourceLine } = diagnostic
  const lines = [
    `${formatLocation(diagnostic)}${diagnostic.text}`,
    ...formatSourceExcerpt(diagnostic),
  ]
  // Print the value only if the source line does not show it, e.g. because the value came from a
  // variable.
  const isValueShown =
    found === undefined || sourceLine?.includes(found.replaceAll('"', '')) === true
  if (!isValueShown) lines.push(`  found: ${found}`)
  if (allowed !== undefined) lines.push(...wrapText('  allowed: ', allowed))
  if (suggestion !== undefined) lines.push(`  did you mean ${suggestion}?`)
  return lines.map(replaceControls).join('\n')
}

function formatLocation({ file, line, column, flag, text }: ConfigDiagnostic): string {
  if (flag !== undefined) return text.includes(flag) ? '' : `${flag}: `
  if (file === undefined) return ''
  return line === undefined ? `${file}: ` : `${file}:${line}:${column}: `
}

function formatSourceExcerpt({
  sourceLine,
  line,
  column = 1,
  width = 1,
}: ConfigDiagnostic): string[] {
  if (sourceLine === undefined || sourceLine.trim() === '') return []
  // Masking a secret can shorten the line, so it may end before the error column.
  const shouldTrimStart = column > CONTEXT_COLUMNS && sourceLine.length >= column
  const startColumn = shouldTrimStart ? column - CONTEXT_COLUMNS : 0
  const visibleText = sourceLine.slice(startColumn, startColumn + COLUMNS - 10)
  const excerpt = startColumn === 0 ? visibleText : `…${visibleText.slice(1)}`
  const offset = column - 1 - startColumn
  const lineNumber = String(line).padStart(5)
  const caret = '^'.repeat(Math.max(1, Math.min(width, excerpt.length - offset)))
  const margin = ' '.repeat(lineNumber.length)
  const numberedLine = `${lineNumber} | ${excerpt.replaceAll('\t', ' ')}`
  return offset > excerpt.length
    ? [numberedLine]
    : [numberedLine, `${margin} | ${' '.repeat(offset)}${caret}`]
}

/**
 * Replaces control characters, so that file content cannot move the cursor or color the terminal.
 */
function replaceControls(line: string): string {
  // oxlint-disable-next-line no-control-regex -- control characters are what it looks for
  return line.replaceAll(/[\u0000-\u001f\u007f-\u009f]/g, '\ufffd')
}
