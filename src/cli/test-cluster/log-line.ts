import { tryParseJson } from '#std/shape.ts'

/** A line of a program's log. `fields` is empty unless the line is JSON. */
export interface LogLine {
  readonly text: string
  readonly fields: Readonly<Record<string, unknown>>
}

export function parseLogLine(text: string): LogLine {
  // Output from before the logger starts is plain text.
  const fields = tryParseJson(text)
  return { text, fields: typeof fields === 'object' ? { ...fields } : {} }
}

/**
 * Formats a log line compactly: `GET / 200 in 1.2ms` for a request, otherwise the message and its
 * fields.
 */
export function summarizeLogLine({ text, fields }: LogLine): string {
  const { level, ts: _ts, subsystem: _subsystem, msg, request, ...rest } = fields
  if (typeof msg !== 'string') return text
  if (typeof request === 'object' && request !== null) {
    return describeRequest(request as Record<string, unknown>)
  }
  const details = Object.entries(rest).map(([name, value]) => `${name}=${String(value)}`)
  const severity = level === 'info' ? [] : [String(level)]
  return [...severity, msg, ...details].join(' ')
}

function describeRequest(request: Readonly<Record<string, unknown>>): string {
  const { method, path, status, duration } = request
  return `${String(method)} ${String(path)} ${String(status)} in ${String(duration)}`
}
