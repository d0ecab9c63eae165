import type { LogFields, Logger, LogLevel } from '#io/log/logger.ts'

interface Root {
  readonly messages: {
    readonly level: LogLevel
    readonly message: string
    readonly fields: LogFields
  }[]
  wake: (() => void)[]
}

/** A logger whose messages tests can wait for. */
export class LogWatch implements Logger {
  readonly isText = false
  private readonly root: Root

  constructor(root: Root = { messages: [], wake: [] }) {
    this.root = root
  }

  debug(message: string, fields?: LogFields): void {
    this.note('debug', message, fields)
  }

  info(message: string, fields?: LogFields): void {
    this.note('info', message, fields)
  }

  warn(message: string, fields?: LogFields): void {
    this.note('warn', message, fields)
  }

  error(message: string, fields?: LogFields): void {
    this.note('error', message, fields)
  }

  writeEncoded(level: LogLevel, message: string, json: Uint8Array): void {
    const text = Buffer.from(json).toString()
    this.note(level, message, JSON.parse(`{${text}}`) as LogFields)
  }

  writeLines(lines: Uint8Array): void {
    for (const line of Buffer.from(lines).toString().trimEnd().split('\n')) {
      const { level, msg, ts: _, subsystem: __, ...fields } = JSON.parse(line) as LogFields
      this.note(level as LogLevel, String(msg), fields)
    }
  }

  child(): LogWatch {
    return new LogWatch(this.root)
  }

  isEnabled(): boolean {
    return true
  }

  /** All messages, in order. */
  get messages(): string[] {
    return this.root.messages.map(({ message }) => message)
  }

  /** All logged messages. */
  everything(): readonly unknown[] {
    return this.root.messages
  }

  count(message: string): number {
    return this.root.messages.filter((entry) => entry.message === message).length
  }

  /** The fields of all entries with this message. */
  fieldsOf(message: string): LogFields[] {
    return this.root.messages
      .filter((entry) => entry.message === message)
      .map(({ fields }) => fields)
  }

  /** The levels of all entries with this message. */
  levelsOf(message: string): LogLevel[] {
    return this.root.messages.filter((entry) => entry.message === message).map(({ level }) => level)
  }

  /** Resolves when the message has been logged `times` times since the program started. */
  async logged(message: string, times = 1): Promise<void> {
    await this.until(() => this.count(message) >= times || undefined)
  }

  /** Resolves with the fields of the first entry with this message that `fits`. */
  async entry(
    message: string,
    fits: (fields: LogFields) => boolean = () => true,
  ): Promise<LogFields> {
    return this.until(() => this.fieldsOf(message).find(fits))
  }

  /** Resolves when a message or one of its fields contains the text. */
  async mentions(text: string): Promise<void> {
    await this.until(() => this.root.messages.find((entry) => JSON.stringify(entry).includes(text)))
  }

  /** Calls the function now and after each new entry, and resolves with its first result. */
  private async until<Found>(look: () => Found | undefined): Promise<Found> {
    for (;;) {
      const found = look()
      if (found !== undefined) return found
      await new Promise<void>((resolve) => void this.root.wake.push(resolve))
    }
  }

  private note(level: LogLevel, message: string, fields: LogFields = {}): void {
    this.root.messages.push({ level, message, fields })
    for (const wake of this.root.wake.splice(0)) wake()
  }
}
