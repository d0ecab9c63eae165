import { type RawHeaders, headerValue, headerCount, headerListItems } from './headers.ts'

/** The parsed Connection headers of a message (RFC 9110 §7.6.1, RFC 9112 §9.3). */
export interface ConnectionOptions {
  readonly close: boolean
  readonly keepAlive: boolean
  /** Whether the Upgrade header applies to this connection. */
  readonly upgrade: boolean
  /** The remaining Connection options, lowercased. Each names an additional hop-by-hop header. */
  readonly names: ReadonlySet<string>
}

const NO_OPTIONS: ConnectionOptions = {
  close: false,
  keepAlive: false,
  upgrade: false,
  names: new Set(),
}

/** Fast path: precomputed results for the most common Connection header values. */
const COMMON_VALUES: ReadonlyMap<string, ConnectionOptions> = new Map([
  ['close', { ...NO_OPTIONS, close: true }],
  ['Close', { ...NO_OPTIONS, close: true }],
  ['keep-alive', { ...NO_OPTIONS, keepAlive: true }],
  ['Keep-Alive', { ...NO_OPTIONS, keepAlive: true }],
  ['upgrade', { ...NO_OPTIONS, upgrade: true }],
  ['Upgrade', { ...NO_OPTIONS, upgrade: true }],
])

/** Parses all Connection headers of a message. */
export function parseConnectionOptions(headers: Readonly<RawHeaders>): ConnectionOptions {
  const firstValue = headerValue(headers, 'connection')
  if (firstValue === undefined) return NO_OPTIONS
  const precomputedOptions = COMMON_VALUES.get(firstValue)
  if (precomputedOptions !== undefined && headerCount(headers, 'connection') === 1)
    return precomputedOptions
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
