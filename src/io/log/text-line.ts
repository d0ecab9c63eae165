import type { LogFields, LogLevel } from './logger.ts'
import { escapeControls } from '#std/terminal-text.ts'

/**
 * Matches a value that needs no quotes: printable ASCII except space, `"`, `=`, `\`, `{` and `}`.
 */
const UNQUOTED_VALUE = /^[!#-<>-[\]-z|~]+$/
const PRINTABLE = /^[ -~]*$/

/** Maximum number of cached field names. The program itself uses far fewer. */
const NAMES_MAX = 1_000

/** The ANSI color (SGR) codes used in text log lines. */
const DIM = 2
const LEVEL_COLORS: Readonly<Record<LogLevel, number>> = { debug: 2, info: 32, warn: 33, error: 31 }

/**
 * Formats human-readable log lines:
 *
 *     2026-11-30T19:04:03.123Z INFO  proxy node started node-id=n1 proxy-port=8000
 */
export class TextLogFormatter {
  private readonly hasColors: boolean
  /** The padded, colored label of each level, e.g. `INFO `. */
  private readonly levelLabels: Readonly<Record<LogLevel, string>>
  /** Caches the colored prefix of each field: `node-id` → ` node-id=`. */
  private readonly fieldPrefixes = new Map<string, string>()

  constructor(hasColors: boolean) {
    this.hasColors = hasColors
    const name = (level: LogLevel): string =>
      this.colorize(LEVEL_COLORS[level], level.toUpperCase().padEnd(5))
    this.levelLabels = {
      debug: name('debug'),
      info: name('info'),
      warn: name('warn'),
      error: name('error'),
    }
  }

  /** Formats a logger's subsystem name, with a trailing space. */
  formatSubsystem(name: string): string {
    return name === '' ? '' : `${this.colorize(DIM, quoteIfNeeded(name))} `
  }

  /**
   * Formats the start of a log line: time, level, subsystem and message. `subsystem` must already
   * be formatted.
   */
  formatHead(level: LogLevel, time: string, subsystem: string, message: string): string {
    const text = PRINTABLE.test(message) ? message : quoteIfNeeded(message)
    return `${this.colorize(DIM, time)} ${this.levelLabels[level]} ${subsystem}${text}`
  }

  /** Formats log fields, e.g. ` node-id=n1 reason="connection refused"`. */
  formatFields(fields: LogFields): string {
    let text = ''
    for (const name of Object.keys(fields)) {
      const value = fields[name]
      if (value !== undefined) text += this.formatFieldName(name) + formatValue(value)
    }
    return text
  }

  private formatFieldName(name: string): string {
    const cachedPrefix = this.fieldPrefixes.get(name)
    if (cachedPrefix !== undefined) return cachedPrefix
    const text = ` ${this.colorize(DIM, `${quoteIfNeeded(name)}=`)}`
    if (this.fieldPrefixes.size < NAMES_MAX) this.fieldPrefixes.set(name, text)
    return text
  }

  private colorize(color: number, text: string): string {
    return this.hasColors ? `\u001b[${color}m${text}\u001b[0m` : text
  }
}

/**
 * Makes a string safe for a terminal: unquoted if possible, otherwise quoted and escaped as JSON.
 */
export function quoteIfNeeded(text: string): string {
  return UNQUOTED_VALUE.test(text) ? text : escapeControls(JSON.stringify(text))
}

function formatValue(value: unknown): string {
  if (typeof value === 'string') return quoteIfNeeded(value)
  if (typeof value === 'number' || typeof value === 'bigint') return String(value)
  try {
    return escapeControls(JSON.stringify(value) ?? String(value))
  } catch {
    // The value contains a cycle.
    return '[circular]'
  }
}
