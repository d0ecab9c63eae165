import { stripVTControlCharacters } from 'node:util'
import { wrapText } from '#io/config/describe/wrap.ts'
import { escapeControls } from '#std/terminal-text.ts'
import type { FinishedRequest } from '../http-listener.ts'
import type { ListenerState, ProblemCode } from './listener-state.ts'
import { RepeatFilter } from './repeat-filter.ts'
import { formatRequestLine } from './request-line.ts'

export interface Terminal {
  print(text: string): void
  /** The width. If undefined or 0, lines are not wrapped. */
  readonly columns?: number | undefined
  /** Returns the current size, which overrides `columns`. A pipe has neither dimension. */
  getSize?(): { readonly columns?: number; readonly rows?: number }
  /** Prints text without escaping it. Only set if the output may be colored. */
  printColored?(text: string): void
}

/** Rows that belong to the agent rather than to one listener. */
export interface ScreenDetails {
  readonly inspectorUrl: string | undefined
  /** A generated password. Passwords that the user chose are never shown. */
  readonly password?: string | undefined
  /** The number of listeners, including those that are not shown. */
  readonly listenerCount?: number
}

const LABEL_WIDTH = 12
/** More lines than any terminal shows at once. */
const TRACKED_LINES_MAX = 1_000

const RECOVERY_MESSAGES: Readonly<Record<ProblemCode, string>> = {
  connection: 'connected to Piko',
  certificate: 'the certificate is ready',
  service: 'the service is accepting connections',
  host: 'the service is no longer rejecting the host name',
  proxy: 'the service is no longer answering 400',
  sockets: 'the service has refused no connection for a minute',
  scheme: 'the service is accepting plain HTTP',
  origin: 'the service is no longer rejecting the origin',
  websocket: 'the service is accepting WebSockets',
  duplicate: 'the other listener has disconnected',
}

/**
 * The terminal output of `piko http`, `piko tcp` and `piko agent`. It only appends lines, so it
 * works with log output, scrollback and pipes. The header is printed again when it changes, and
 * when the URL scrolls out of view.
 *
 *     Forwarding  https://public-ann--3000.piko.example.com -> http://localhost:3000
 *     Access      anyone with the URL
 *
 *     12:01:02  nothing is listening on localhost:3000 yet
 *     12:01:05  the service is accepting connections
 *     12:01:07  200   14 ms  POST    /hooks/stripe
 *     12:01:37  404    2 ms  GET     /poll  (27 more)
 */
export class AgentScreen {
  private readonly terminal: Terminal
  /** The header's content, regardless of the terminal's width. */
  private headerKey = ''
  private states: readonly ListenerState[] = []
  private details: ScreenDetails = { inspectorUrl: undefined }
  /** The length of each line since the URL was last printed, including the URL's own line. */
  private lineLengths: number[] = []
  private readonly repeats = new RepeatFilter()

  constructor(terminal: Terminal) {
    this.terminal = terminal
  }

  private get columns(): number {
    return (this.terminal.getSize?.() ?? this.terminal).columns || Number.POSITIVE_INFINITY
  }

  /** Prints what has changed since the last call, and the counts of repeats that are due. */
  update(states: readonly ListenerState[], details: ScreenDetails): void {
    this.repeats.printDue(performance.now())
    const headerKey = JSON.stringify([details, states.map((state) => ({ ...state, problems: {} }))])
    if (headerKey !== this.headerKey) this.printHeader(this.formatHeader(states, details))
    for (const { endpointId, service, problems } of states) {
      const previous = this.states.find(
        (old) => old.endpointId === endpointId && old.service === service,
      )
      const prefix = states.length > 1 ? `${endpointId}: ` : ''
      for (const code of Object.keys(RECOVERY_MESSAGES) as ProblemCode[]) {
        if (problems[code] === previous?.problems[code]) continue
        this.flush()
        this.showEvent(prefix + (problems[code] ?? RECOVERY_MESSAGES[code]))
      }
    }
    this.headerKey = headerKey
    this.states = states
    this.details = details
    this.keepUrlVisible()
  }

  showRequest(request: FinishedRequest): void {
    const { method, target, status, reason } = request
    // Clients that retry often add a timestamp or a random ID to the query.
    const resource = status >= 500 ? target.split('?', 1)[0] : target
    const key = `${status} ${method} ${resource} ${reason}`
    this.repeats.add(key, (note) => this.printRequest(request, note), performance.now())
  }

  showConnection(): void {
    const print = (note: string): void => {
      this.showEvent(`connection opened${note}`)
      this.keepUrlVisible()
    }
    this.repeats.add('connection', print, performance.now())
  }

  /** Prints the counts of all repeats so far. */
  flush(): void {
    this.repeats.flush()
  }

  private printRequest(request: FinishedRequest, suffix: string): void {
    const { terminal, columns } = this
    const hasColors = terminal.printColored !== undefined
    const line = formatRequestLine(request, { time: formatTime(), columns, hasColors, suffix })
    if (terminal.printColored === undefined) terminal.print(`${line}\n`)
    else terminal.printColored(`${line}\n`)
    this.trackLine(stripVTControlCharacters(line))
    this.keepUrlVisible()
  }

  private showEvent(message: string): void {
    const time = formatTime()
    const lines = escapeControls(message)
      .split('\n')
      .flatMap((text, i) => wrapText(i === 0 ? time : ' '.repeat(time.length), text, this.columns))
    this.printLines(lines)
  }

  /** Repeats the header once it has scrolled away, or only the URL if the terminal is short. */
  private keepUrlVisible(): void {
    const { states, columns } = this
    const rows = this.terminal.getSize?.().rows
    const countRows = (lengths: readonly number[]): number =>
      lengths.reduce((sum, length) => sum + Math.max(1, Math.ceil(length / columns)), 0)
    // The cursor occupies the last row.
    if (!rows || countRows(this.lineLengths) < rows) return
    const header = [
      this.formatHeader(states, this.details),
      states.map(({ url, endpointId }) => url ?? endpointId),
    ].find((lines) => countRows(lines.map(({ length }) => length)) < rows / 3)
    if (header !== undefined && header.length > 0) this.printHeader(header)
  }

  private printHeader(lines: readonly string[]): void {
    if (this.headerKey !== '') this.terminal.print('\n')
    this.lineLengths = []
    this.printLines([...lines, ''])
  }

  private printLines(lines: readonly string[]): void {
    this.terminal.print(`${lines.join('\n')}\n`)
    for (const line of lines) this.trackLine(line)
  }

  private trackLine({ length }: string): void {
    if (this.lineLengths.length < TRACKED_LINES_MAX) this.lineLengths.push(length)
  }

  private formatHeader(states: readonly ListenerState[], details: ScreenDetails): string[] {
    const hiddenCount = (details.listenerCount ?? 0) - states.length
    return [
      ...states.flatMap((state, i) => [...(i > 0 ? [''] : []), ...this.formatListener(state)]),
      ...(hiddenCount > 0 ? ['', `and ${hiddenCount} more endpoints`] : []),
      ...this.formatVerbatim('Password', details.password),
      ...this.formatVerbatim('Inspector', details.inspectorUrl),
    ]
  }

  private formatListener(state: ListenerState): string[] {
    const source = state.url ?? state.endpointId
    const destination = `-> ${state.service}`
    const route = `${source} ${destination}`
    return [
      ...(this.fits(route)
        ? this.formatVerbatim('Forwarding', route)
        : [...this.formatVerbatim('Forwarding', source), ...this.formatVerbatim('', destination)]),
      ...wrapText('Access'.padEnd(LABEL_WIDTH), state.accessDescription, this.columns),
      ...this.formatVerbatim('Connect', state.command),
    ]
  }

  /** Formats a value that users copy. It is never split; a long one gets a line of its own. */
  private formatVerbatim(label: string, value: string | undefined): string[] {
    if (value === undefined) return []
    if (this.fits(value)) return [label.padEnd(LABEL_WIDTH) + value]
    return label === '' ? [value] : [label, value]
  }

  private fits(value: string): boolean {
    return LABEL_WIDTH + value.length <= this.columns
  }
}

function formatTime(): string {
  return `${new Date().toTimeString().slice(0, 8)}  `
}
