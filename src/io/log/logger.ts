/**
 * The log levels in order of increasing severity. Enabling a level also enables all higher ones.
 */
export const LOG_LEVELS = ['debug', 'info', 'warn', 'error'] as const

export type LogLevel = (typeof LOG_LEVELS)[number]

/** A message's structured fields. An `Error` is logged as its message and code. */
export type LogFields = Readonly<Record<string, unknown>>

/**
 * A logger for one subsystem. A subsystem has a dotted name such as `proxy.access`, and its
 * messages can be enabled separately.
 */
export interface Logger {
  debug(message: string, fields?: LogFields): void
  info(message: string, fields?: LogFields): void
  warn(message: string, fields?: LogFields): void
  error(message: string, fields?: LogFields): void
  /**
   * Logs a message with pre-encoded fields: the inside of a JSON object (`"a":1,"b":2`), or text
   * (`a=1 b=2`) if `isText`. The bytes are copied. Intended for per-request messages; use the
   * methods above for everything else.
   */
  writeEncoded(level: LogLevel, message: string, fields: Uint8Array): void
  /** Writes complete lines that another process of this program has already formatted. */
  writeLines(lines: Uint8Array): void
  /**
   * Returns a child logger that adds `fields` to every message. The child `access` of `proxy` has
   * the subsystem `proxy.access`; passing undefined keeps the current subsystem.
   */
  child(subsystem: string | undefined, fields?: LogFields): Logger
  /** Whether this level is enabled. Check it before computing expensive fields. */
  isEnabled(level: LogLevel): boolean
  /** The number of lines the whole program failed to write, if known. */
  readonly lostLines?: number
  /** Whether the output is human-readable text rather than JSON. */
  readonly isText: boolean
}
