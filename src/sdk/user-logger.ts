import { RepeatFilter } from '#std/repeat-filter.ts'
import type { ClientLogger } from './connect/connect-options.ts'
import { callUserCode } from './call-user-code.ts'

type Level = keyof ClientLogger
type LogFields = Readonly<Record<string, unknown>>

/** Identifies pino loggers, whose methods take the fields before the message. */
const PINO_SERIALIZERS = Symbol.for('pino.serializers')

/** Wraps the application's logger, so that an exception in the logger cannot interrupt the SDK. */
export function wrapUserLogger(logger: ClientLogger | undefined): ClientLogger | undefined {
  return logger === undefined || logger instanceof UserLogger ? logger : new UserLogger(logger)
}

class UserLogger implements ClientLogger {
  private readonly logger: ClientLogger
  private readonly isPino: boolean

  constructor(logger: ClientLogger) {
    this.logger = logger
    this.isPino = PINO_SERIALIZERS in logger
  }

  debug(message: string, fields?: LogFields): void {
    this.write('debug', message, fields)
  }

  info(message: string, fields?: LogFields): void {
    this.write('info', message, fields)
  }

  warn(message: string, fields?: LogFields): void {
    this.write('warn', message, fields)
  }

  error(message: string, fields?: LogFields): void {
    this.write('error', message, fields)
  }

  private write(level: Level, message: string, fields: LogFields = {}): void {
    const { logger, isPino } = this
    callUserCode(() => {
      if (isPino) (logger[level] as unknown as PinoMethod).call(logger, fields, message)
      else logger[level](message, fields)
    })
  }
}

type PinoMethod = (fields: LogFields, message: string) => void

/**
 * Rate-limits each process warning to once a minute, since many listeners often fail for the same
 * reason.
 */
const PROCESS_WARNING_REPEAT_FILTER = new RepeatFilter(60_000)

/**
 * Logs a warning about a condition that would otherwise look like a hang. If there is no logger,
 * emits a Node.js process warning instead, deduplicated by message and URL.
 */
export function warn(logger: ClientLogger | undefined, message: string, fields: LogFields): void {
  if (logger !== undefined) return logger.warn(message, fields)
  if (
    !PROCESS_WARNING_REPEAT_FILTER.isNew(`${message} ${String(fields['url'])}`, performance.now())
  )
    return
  const details = Object.entries(fields).map(([name, value]) => `${name}=${String(value)}`)
  process.emitWarning(`${message} (${details.join(', ')})`, 'PikoWarning')
}
