import { type Fields, fieldValue, fieldCount, listMembers } from './fields.ts'

/** The parsed Connection headers of a message (RFC 9110 §7.6.1, RFC 9112 §9.3). */
export interface Connection {
  readonly close: boolean
  readonly keepAlive: boolean
  /** Whether the Upgrade header applies to this connection. */
  readonly upgrade: boolean
  /** All other options, lowercased. They name additional hop-by-hop headers. */
  readonly names: ReadonlySet<string>
}

const NOTHING: Connection = { close: false, keepAlive: false, upgrade: false, names: new Set() }

/** Fast path: precomputed results for the most common values. */
const USUAL: ReadonlyMap<string, Connection> = new Map([
  ['close', { ...NOTHING, close: true }],
  ['Close', { ...NOTHING, close: true }],
  ['keep-alive', { ...NOTHING, keepAlive: true }],
  ['Keep-Alive', { ...NOTHING, keepAlive: true }],
  ['upgrade', { ...NOTHING, upgrade: true }],
  ['Upgrade', { ...NOTHING, upgrade: true }],
])

/** Parses all Connection headers of a message. */
export function readConnection(fields: Readonly<Fields>): Connection {
  const first = fieldValue(fields, 'connection')
  if (first === undefined) return NOTHING
  const usual = USUAL.get(first)
  if (usual !== undefined && fieldCount(fields, 'connection') === 1) return usual
  const names = new Set(listMembers(fields, 'connection'))
  return {
    close: names.delete('close'),
    keepAlive: names.delete('keep-alive'),
    upgrade: names.delete('upgrade'),
    names,
  }
}

/** Whether the connection is kept alive after the message (RFC 9112 §9.3). */
export function staysOpen(fields: Readonly<Fields>, minorVersion: number): boolean {
  const { close, keepAlive } = readConnection(fields)
  return minorVersion === 1 ? !close : keepAlive
}
