import { UNKNOWN_CA } from '#io/net/tls/explain-failure.ts'
import { colorize, escapeControls } from '#std/terminal-text.ts'
import type { FinishedRequest } from '../http-listener.ts'

interface LineLayout {
  /** The time of day, with its trailing gap. */
  readonly time: string
  readonly columns: number
  readonly hasColors: boolean
  /** The count of repeats, if any. It replaces the reason, and is never truncated. */
  readonly suffix: string
}

/** Narrower terminals get neither the time nor the duration. */
const FULL_LAYOUT_COLUMNS = 60
const DURATION_WIDTH = '999 ms'.length
const METHOD_WIDTH = 'OPTIONS'.length
/** How much of the method and target a long reason leaves visible. */
const REQUEST_WIDTH_MIN = 22
/** The service's address in a failure reason. The header already shows it. */
const ADDRESS_PREFIX = /^(?:.*\b(?:dial|read) (?:tcp|unix) \S+: |tls \S+: )/
const ADDRESS_SUBJECT = /^\S+:\d+ /

/** Formats a request as one line. The fixed-width columns come first, so that they align. */
export function formatRequestLine(request: FinishedRequest, layout: LineLayout): string {
  const { method, target, status, durationMs, reason } = request
  const isFull = layout.columns >= FULL_LAYOUT_COLUMNS
  const time = isFull ? layout.time : ''
  const duration = isFull ? `  ${formatElapsed(durationMs).padStart(DURATION_WIDTH)}  ` : ' '
  const code = String(status).padStart(3)
  const width = layout.columns - time.length - code.length - duration.length - layout.suffix.length
  const hasReason = reason !== undefined && layout.suffix === ''
  const note = hasReason ? `  ${toLine(formatReason(reason))}` : ''
  const text = truncate(
    toLine(`${method.padEnd(METHOD_WIDTH)} ${target}`),
    Math.max(Math.min(REQUEST_WIDTH_MIN, Math.floor(width / 2)), width - note.length),
  )
  const styledCode = layout.hasColors ? colorize(selectColor(status), code) : code
  return time + styledCode + duration + truncate(text + note, width) + layout.suffix
}

function formatReason(reason: string): string {
  if (ADDRESS_SUBJECT.test(reason)) return reason.replace(ADDRESS_SUBJECT, 'the service ')
  const text = reason.replace(ADDRESS_PREFIX, '')
  return `Piko: ${text.replace(UNKNOWN_CA, 'untrusted certificate; add --tls.root-cas')}`
}

function selectColor(status: number): Parameters<typeof colorize>[0] {
  if (status >= 500) return 'red'
  if (status >= 400) return 'yellow'
  return status >= 200 && status < 300 ? 'green' : 'cyan'
}

function formatElapsed(durationMs: number): string {
  const seconds = durationMs / 1_000
  if (Math.round(durationMs) < 1_000) return `${Math.round(durationMs)} ms`
  if (seconds < 3_600) return `${seconds.toFixed(seconds < 60 ? 1 : 0)} s`
  return `${Math.round(seconds / 3_600)} h`
}

function toLine(text: string): string {
  return escapeControls(text).replaceAll(/[\t\n]/g, ' ')
}

function truncate(text: string, width: number): string {
  return text.length > width ? `${text.slice(0, Math.max(0, width - 1))}…` : text
}
