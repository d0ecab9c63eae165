import { describeError, errorCode } from '#std/errors.ts'
import { escapeControls } from '#std/terminal-text.ts'
import { JsonByteWriter, JsonFragment } from './json-bytes.ts'
import { type LogFields, type Logger, type LogLevel, LOG_LEVELS } from './logger.ts'
import type { LogConfig } from './settings.ts'
import { closeStandardWriters, getStandardWriter } from './standard-writers.ts'
import { shouldUseColor } from './terminal.ts'
import { TextLogFormatter } from './text-line.ts'

/** Receives log output one line at a time. Byte arrays are only valid until the call returns. */
export interface LogDestination {
  /** Whether the destination is a terminal, in which case the `auto` format means text. */
  readonly isTerminal?: boolean
  /** Whether text may have colors. */
  readonly hasColors?: boolean
  write(line: string | Uint8Array): unknown
  /** The total number of lines that could not be written. */
  readonly lostLines?: number
  /** Registers a callback that receives the number of lost lines once writing succeeds again. */
  onLinesLost?(report: (lines: number) => void): void
  on?(event: 'error', listener: () => void): unknown
  close?(): Promise<void> | void
}

/** A program's root logger, with methods to reconfigure and close the log. */
export interface ProcessLog {
  readonly logger: Logger
  /** Changes the level and format of all loggers, including existing ones. */
  configure(config: LogConfig): void
  /** Flushes all messages. Await it before the process exits. */
  close(): Promise<void>
}

const LEVEL_KEY = new JsonFragment('{"level":')
const TIME_KEY = new JsonFragment(',"ts":')
const COMMA = new JsonFragment(',')
const LINE_END = new JsonFragment('}\n')
const TEXT_END = new JsonFragment('\n')

/**
 * Opens a program's log. Each message is one line of either human-readable text (`text-line.ts`) or
 * JSON, with keys in this order:
 *
 *     {"level":"info","ts":"2025-03-01T09:30:00.000Z","subsystem":"proxy","msg":"started",…fields}
 *
 * If the destination fails (a closed pipe, a full disk), messages are lost but the program keeps
 * running.
 */
export function openLog(
  config: LogConfig,
  destination: LogDestination = openStandardError(),
): ProcessLog {
  const levels = new LogLevels(config)
  const clock = new TimestampCache()
  const write = (line: string | Uint8Array): void => writeSafely(destination, line)
  // Without an error listener, the first stream error would crash the process.
  destination.on?.('error', () => {})
  const text = new TextLogFormatter(destination.hasColors === true)
  const getLostLines = (): number => destination.lostLines ?? 0
  const sharedState = {
    write,
    getLostLines,
    line: new JsonByteWriter(),
    lineStart: undefined,
    clock,
    levels,
    text,
    isText: false,
  }
  const configure = (newConfig: LogConfig): void => {
    levels.configure(newConfig)
    const { format } = newConfig
    sharedState.isText = format === 'text' || (format === 'auto' && destination.isTerminal === true)
  }
  configure(config)
  const logger = new ProcessLogger(sharedState, '', {})
  destination.onLinesLost?.((lines) => {
    // The loss is reported at every log level.
    logger[logger.isEnabled('warn') ? 'warn' : 'error']('log lines were lost', { lines })
  })
  return {
    logger,
    configure,
    close: async () => destination.close?.(),
  }
}

function openStandardError(): LogDestination {
  const { stderr, env } = process
  const writer = getStandardWriter(stderr)
  return {
    isTerminal: stderr.isTTY,
    hasColors: shouldUseColor(stderr, env),
    write: (line) => writer.write(line),
    get lostLines() {
      return writer.lostLines
    },
    onLinesLost: (report) => {
      writer.onLinesLost = report
    },
    close: closeStandardWriters,
  }
}

function writeSafely(destination: LogDestination, line: string | Uint8Array): void {
  try {
    destination.write(line)
  } catch {
    // There is nowhere else to report the failure.
  }
}

/** State shared by all of a program's loggers. */
interface SharedLogState {
  readonly write: (line: string | Uint8Array) => void
  readonly getLostLines: () => number
  /** A reusable buffer for building a log line as bytes. */
  readonly line: JsonByteWriter
  lineStart: LineStart | undefined
  readonly clock: TimestampCache
  readonly levels: LogLevels
  readonly text: TextLogFormatter
  readonly isText: boolean
}

/** Formats timestamps. `toISOString` is slow, so it runs at most once a second. */
class TimestampCache {
  private secondStartMs = Number.NaN
  private secondText = ''

  text(nowMs = Date.now()): string {
    const secondStartMs = Math.floor(nowMs / 1_000) * 1_000
    if (secondStartMs !== this.secondStartMs) {
      this.secondStartMs = secondStartMs
      this.secondText = new Date(secondStartMs).toISOString().slice(0, -'000Z'.length)
    }
    return `${this.secondText}${String(nowMs - secondStartMs).padStart(3, '0')}Z`
  }
}

/** Describes the JSON before the fields of the last encoded line, which the next line may reuse. */
interface LineStart {
  readonly logger: Logger
  readonly level: LogLevel
  readonly message: string
  readonly nowMs: number
  readonly byteLength: number
}

class ProcessLogger implements Logger {
  private readonly sharedState: SharedLogState
  private readonly subsystem: string
  private readonly fields: LogFields
  /** The part of this logger's JSON lines between the timestamp and the message. */
  private readonly prefixText: string
  private prefix: JsonFragment | undefined
  /** The logger's subsystem and fields, preformatted for text lines. */
  private readonly textPrefixes: { readonly subsystem: string; readonly fields: string }
  private threshold = 0
  /** The version of the log level settings that `threshold` was computed from. */
  private levelsVersion = -1

  constructor(sharedState: SharedLogState, subsystem: string, fields: LogFields) {
    const boundFields = { ...(subsystem === '' ? {} : { subsystem }), ...fields }
    this.sharedState = sharedState
    this.subsystem = subsystem
    this.fields = fields
    this.prefixText = `${serializeFields(boundFields)},"msg":`
    const { text } = sharedState
    this.textPrefixes = {
      subsystem: text.formatSubsystem(subsystem),
      fields: text.formatFields(fields),
    }
  }

  get isText(): boolean {
    return this.sharedState.isText
  }

  get lostLines(): number {
    return this.sharedState.getLostLines()
  }

  debug(message: string, fields?: LogFields): void {
    this.log('debug', message, fields)
  }

  info(message: string, fields?: LogFields): void {
    this.log('info', message, fields)
  }

  warn(message: string, fields?: LogFields): void {
    this.log('warn', message, fields)
  }

  error(message: string, fields?: LogFields): void {
    this.log('error', message, fields)
  }

  writeEncoded(level: LogLevel, message: string, fields: Uint8Array): void {
    if (!this.isEnabled(level)) return
    const { line, write, isText } = this.sharedState
    if (isText) {
      this.sharedState.lineStart = undefined
      line.clear()
      line.text(`${this.formatTextPrefix(level, message)} `)
    } else this.startJsonLine(level, message)
    line.appendRaw(fields)
    line.appendFragment(isText ? TEXT_END : LINE_END)
    write(line.bytes)
  }

  private startJsonLine(level: LogLevel, message: string): void {
    const { line, clock, lineStart: last } = this.sharedState
    const nowMs = Date.now()
    if (
      last?.nowMs === nowMs &&
      last.logger === this &&
      last.level === level &&
      last.message === message
    )
      return line.clear(last.byteLength)
    line.clear()
    line.appendFragment(LEVEL_KEY)
    line.appendString(level)
    line.appendFragment(TIME_KEY)
    line.appendString(clock.text(nowMs))
    line.appendFragment((this.prefix ??= new JsonFragment(this.prefixText)))
    line.appendString(message)
    line.appendFragment(COMMA)
    this.sharedState.lineStart = {
      logger: this,
      level,
      message,
      nowMs,
      byteLength: line.byteLength,
    }
  }

  writeLines(lines: Uint8Array): void {
    this.sharedState.write(lines)
  }

  child(subsystem: string | undefined, fields: LogFields = {}): Logger {
    const name = [this.subsystem, subsystem ?? ''].filter((part) => part !== '').join('.')
    return new ProcessLogger(this.sharedState, name, { ...this.fields, ...normalizeFields(fields) })
  }

  isEnabled(level: LogLevel): boolean {
    const { levels } = this.sharedState
    if (this.levelsVersion !== levels.version) {
      this.levelsVersion = levels.version
      this.threshold = levels.getThreshold(this.subsystem)
    }
    return getLevelRank(level) >= this.threshold
  }

  private log(level: LogLevel, message: string, fields: LogFields = {}): void {
    if (!this.isEnabled(level)) return
    const { isText, text, clock, write } = this.sharedState
    if (!isText) {
      const head = `{"level":"${level}","ts":"${clock.text()}"${this.prefixText}`
      const rest = `${JSON.stringify(message)}${serializeFields(normalizeFields(fields))}`
      return write(escapeControls(`${head}${rest}}\n`))
    }
    const textFields = hasError(fields) ? normalizeFields(fields) : fields
    write(`${this.formatTextPrefix(level, message)}${text.formatFields(textFields)}\n`)
  }

  /** Formats a text line up to, but not including, the message's own fields. */
  private formatTextPrefix(level: LogLevel, message: string): string {
    const { text, clock } = this.sharedState
    return (
      text.formatHead(level, clock.text(), this.textPrefixes.subsystem, message) +
      this.textPrefixes.fields
    )
  }
}

/**
 * Keys present in every line. A field with one of these names is renamed to avoid a duplicate key.
 */
const RESERVED_KEYS = new Set(['level', 'ts', 'subsystem', 'msg'])

function normalizeFields(fields: LogFields): LogFields {
  const result: Record<string, unknown> = {}
  for (const [key, value] of Object.entries(fields)) {
    if (!(value instanceof Error)) result[RESERVED_KEYS.has(key) ? `${key}_` : key] = value
    else if (key === 'error') Object.assign(result, serializeError(value))
    else result[key] = serializeError(value)
  }
  return result
}

function hasError(fields: LogFields): boolean {
  for (const key of Object.keys(fields)) if (fields[key] instanceof Error) return true
  return false
}

function serializeError(error: Error): LogFields {
  const code = errorCode(error)
  return { error: describeError(error), ...(code === undefined ? {} : { code }) }
}

/** The level filter: a global minimum level, plus subsystems that log everything. */
class LogLevels {
  /** Incremented on every change, so that loggers can cheaply check their cached threshold. */
  version = 0
  private config: LogConfig

  constructor(config: LogConfig) {
    this.config = config
  }

  configure(config: LogConfig): void {
    this.config = config
    this.version += 1
  }

  /** Returns the rank of the lowest level enabled for `subsystem`. */
  getThreshold(subsystem: string): number {
    const isSubsystemEnabled = this.config.subsystems.some(
      (name) => subsystem === name || subsystem.startsWith(`${name}.`),
    )
    return isSubsystemEnabled ? 0 : getLevelRank(this.config.level)
  }
}

/** Returns a level's numeric rank, from 0 for `debug` up to `error`. */
function getLevelRank(level: LogLevel): number {
  return LOG_LEVELS.indexOf(level)
}

/**
 * Serializes fields as JSON object properties, each preceded by a comma: `,"a":1,"b":"c"`. Never
 * throws, so a bad value cannot lose the log line. Values that JSON omits, such as `undefined`, are
 * skipped.
 */
export function serializeFields(fields: LogFields): string {
  let serializedFields = ''
  for (const key of Object.keys(fields)) {
    const json = safeStringify(fields[key])
    if (json !== undefined) serializedFields += `,${JSON.stringify(key)}:${json}`
  }
  return serializedFields
}

function safeStringify(value: unknown): string | undefined {
  if (typeof value === 'bigint') return String(value)
  try {
    return JSON.stringify(value)
  } catch {
    return lenientStringify(value)
  }
}

/** Serializes values that `JSON.stringify` rejects because they contain a cycle or a `bigint`. */
function lenientStringify(value: unknown): string {
  /** The chain of objects from `value` down to the one being serialized. */
  const path: unknown[] = []
  try {
    return JSON.stringify(value, function (this: unknown, _key, property: unknown) {
      if (typeof property === 'bigint') return Number(property)
      if (typeof property !== 'object' || property === null) return property
      path.length = path.indexOf(this) + 1
      if (path.includes(property)) return '[Circular]'
      path.push(property)
      return property
    })
  } catch {
    // A getter or a `toJSON` threw.
    return '"[unreadable]"'
  }
}
