import { type RawHeaders, isHeader, headerListItems } from './headers.ts'

/** The parsed Connection headers of a message (RFC 9110 §7.6.1, RFC 9112 §9.3). */
export interface ConnectionOptions {
  readonly close: boolean
  readonly keepAlive: boolean
  /** Whether the Upgrade header applies to this connection. */
  readonly upgrade: boolean
  /** The remaining Connection options, lowercased. Each names an additional hop-by-hop header. */
  readonly names: ReadonlySet<string>
}

const NO_NAMES: ReadonlySet<string> = new Set()
const NO_OPTIONS: ConnectionOptions = {
  close: false,
  keepAlive: false,
  upgrade: false,
  names: NO_NAMES,
}

const CLOSE: ConnectionOptions = { close: true, keepAlive: false, upgrade: false, names: NO_NAMES }
const KEEP_ALIVE: ConnectionOptions = {
  close: false,
  keepAlive: true,
  upgrade: false,
  names: NO_NAMES,
}

/** Parses all Connection headers of a message. The usual values need no allocation. */
export function parseConnectionOptions(headers: Readonly<RawHeaders>): ConnectionOptions {
  let options = NO_OPTIONS
  for (let i = 0; i < headers.length; i += 2) {
    if (!isHeader(headers[i] as string, 'connection')) continue
    const value = headers[i + 1]
    if (options !== NO_OPTIONS) return parseOptionList(headers)
    if (value === 'close') options = CLOSE
    else if (value === 'keep-alive' || value === 'Keep-Alive') options = KEEP_ALIVE
    else return parseOptionList(headers)
  }
  return options
}

function parseOptionList(headers: Readonly<RawHeaders>): ConnectionOptions {
  const names = new Set(headerListItems(headers, 'connection'))
  return {
    close: names.delete('close'),
    keepAlive: names.delete('keep-alive'),
    upgrade: names.delete('upgrade'),
    names,
  }
}

/** Whether the connection is kept alive after the message (RFC 9112 §9.3). */
export function isKeepAlive(headers: Readonly<RawHeaders>, minorVersion: number): boolean {
  const { close, keepAlive } = parseConnectionOptions(headers)
  return minorVersion === 1 ? !close : keepAlive
}
