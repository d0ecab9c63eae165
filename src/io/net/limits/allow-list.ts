import { parseTargetName } from '#core/protocol/target.ts'
import { type HostPort, parsePort } from '#std/host-port.ts'
import { parseIp } from '#std/ip-address.ts'
import { parseTime, TIME_FORMAT_HINT } from '../parse-time.ts'
import { type Cidr, contains, parseCidr, parseCidrs } from './cidr.ts'

/** Describes the entry syntax, for help and error messages. */
export const ALLOW_ENTRY_SYNTAX =
  'an IP address, CIDR range or host name, followed by ports: 10.0.0.0/24:5432, ' +
  '[fd00::/64]:8000-8099, db.corp:*, *.corp.example:443'

interface TargetRange {
  /** An entry has either a CIDR range or a host name, which may start with `*.`. */
  readonly cidr?: Cidr
  readonly name?: string
  readonly firstPort: number
  readonly lastPort: number
}

interface AllowEntry extends TargetRange {
  /** The entry as written. */
  readonly text: string
  /** Unix time in ms. Infinity if the entry has no expiry. */
  readonly expiresAtMs: number
}

const PORT_MAX = 65_535
const ENTRY_PATTERN = /^(?:\[([^\]]*:[^\]]*)\]|([^:]+)):(?:\*|(\d+)(?:-(\d+))?)$/

/** Loopback and link-local addresses, which include cloud metadata services. */
const LOCAL_CIDRS = parseCidrs([
  '127.0.0.0/8',
  '169.254.0.0/16',
  '::1',
  'fe80::/10',
  'fd00:ec2::254',
])

/** Unspecified addresses. The kernel treats 0.0.0.0 and :: as the local machine. */
const UNSPECIFIED_CIDRS = parseCidrs(['0.0.0.0/8', '::'])

/**
 * An allowlist of the targets (see `parseTarget`) that an agent may dial or a token may request. A
 * loopback or link-local address must be allowed explicitly, by an entry within that range: neither
 * 0.0.0.0/0 nor a host name permits it.
 */
export class AllowList {
  private readonly entries: readonly AllowEntry[]

  /**
   * Parses the entries, ignoring malformed ones and those that have expired by `nowMs`. Without
   * `nowMs`, an entry with an expiry permits nothing.
   */
  constructor(entries: readonly string[], nowMs = Number.MAX_VALUE) {
    this.entries = parseEntries(entries).filter(({ expiresAtMs }) => nowMs < expiresAtMs)
  }

  /**
   * Whether an entry matches the target without DNS resolution: IP addresses are compared with CIDR
   * entries, and host names with host name entries.
   */
  matches(target: HostPort): boolean {
    const { host, port } = target
    if (parseIp(host) !== undefined) return this.permits(target, host)
    const wildcard = toWildcard(host)
    return this.entriesForPort(port).some(({ name }) => name === host || name === wildcard)
  }

  /**
   * Whether an entry lists exactly this host name, as opposed to matching it by wildcard. An exact
   * match means that the operator chose the name, whereas a wildcard lets the client choose.
   */
  matchesExactly({ host, port }: HostPort): boolean {
    return this.entriesForPort(port).some(({ name }) => name === host)
  }

  /**
   * Whether the target's host name could resolve to an allowed address. If not, the DNS lookup is
   * skipped.
   */
  mayPermit(target: HostPort): boolean {
    return (
      this.matches(target) ||
      this.entriesForPort(target.port).some(({ name }) => name === undefined)
    )
  }

  /** Whether `address`, which is the target's host or one of its resolved IPs, may be dialled. */
  permits(target: HostPort, address: string): boolean {
    const ip = parseCidr(address, { isStrict: true })
    if (ip === undefined || isUnspecified(ip)) return false
    if (this.entriesForPort(target.port).some(({ cidr }) => cidr && coversCidr(cidr, ip)))
      return true
    return (
      findLocalCidr(ip) === undefined && parseIp(target.host) === undefined && this.matches(target)
    )
  }

  private entriesForPort(port: number): readonly AllowEntry[] {
    return this.entries.filter(({ firstPort, lastPort }) => firstPort <= port && port <= lastPort)
  }
}

/** Validates an allowlist entry. Returns an error message, or undefined if it is valid. */
export function validateAllowEntry(text: string): string | undefined {
  const entry = parseEntry(text)
  return typeof entry === 'string' ? entry : undefined
}

/** Returns when an entry expires, as Unix time in ms, or Infinity if it has no valid expiry. */
export function getAllowEntryExpiry(text: string): number {
  return parseExpiry(splitExpiry(text)[1]) ?? Infinity
}

/**
 * Returns entries that describe what both lists permit, for display only. Whether a host name in
 * one list lies within a CIDR range of the other depends on DNS, so such a name is included.
 */
export function intersectAllowEntries(left: readonly string[], right: readonly string[]): string[] {
  const [leftEntries, rightEntries] = [parseEntries(left), parseEntries(right)]
  const [leftCovered, leftRest] = splitByCoverage(leftEntries, rightEntries)
  const [rightCovered, rightRest] = splitByCoverage(rightEntries, leftEntries)
  const [, narrowed] = splitByCoverage(rightCovered, leftCovered)
  const overlaps = leftRest.flatMap((a) => rightRest.flatMap((b) => formatOverlap(a, b) ?? []))
  return [...new Set([...[...leftCovered, ...narrowed].map(({ text }) => text), ...overlaps])]
}

/** Splits `entries` into those that lie entirely within one of `others`, and the rest. */
function splitByCoverage(
  entries: readonly AllowEntry[],
  others: readonly AllowEntry[],
): [covered: AllowEntry[], rest: AllowEntry[]] {
  const otherTexts = new Set(others.map(({ text }) => text))
  const isCovered = (entry: AllowEntry): boolean =>
    otherTexts.has(entry.text) ||
    others.some(
      (other) =>
        entry.expiresAtMs <= other.expiresAtMs &&
        other.firstPort <= entry.firstPort &&
        entry.lastPort <= other.lastPort &&
        coversHost(other, entry),
    )
  return [entries.filter(isCovered), entries.filter((entry) => !isCovered(entry))]
}

function formatOverlap(a: AllowEntry, b: AllowEntry): string | undefined {
  const [first, last] = [Math.max(a.firstPort, b.firstPort), Math.min(a.lastPort, b.lastPort)]
  if (first > last) return undefined
  const ports = first === last ? `${first}` : `${first}-${last}`
  if (!mayCoverHost(a, b) && !mayCoverHost(b, a)) return undefined
  const [range] = splitExpiry((mayCoverHost(a, b) ? b : a).text)
  const [, suffix] = splitExpiry((a.expiresAtMs < b.expiresAtMs ? a : b).text)
  return range.replace(/[^:]+$/, ports) + suffix
}

function mayCoverHost(outer: AllowEntry, inner: AllowEntry): boolean {
  if (outer.cidr === undefined || inner.name === undefined) return coversHost(outer, inner)
  return findLocalCidr(outer.cidr) === undefined
}

function coversHost(outer: AllowEntry, { name, cidr }: AllowEntry): boolean {
  if (name !== undefined) return outer.name === name || outer.name === toWildcard(name)
  return outer.cidr !== undefined && cidr !== undefined && coversCidr(outer.cidr, cidr)
}

/** Whether an entry's range allows `inner`. Only an entry within a local range allows any of it. */
function coversCidr(outer: Cidr, inner: Cidr): boolean {
  const localCidr = findLocalCidr(inner)
  return contains(outer, inner) && (localCidr === undefined || contains(localCidr, outer))
}

function findLocalCidr(cidr: Cidr): Cidr | undefined {
  return LOCAL_CIDRS.find((localCidr) => contains(localCidr, cidr))
}

function isUnspecified(cidr: Cidr): boolean {
  return UNSPECIFIED_CIDRS.some((unspecifiedCidr) => contains(unspecifiedCidr, cidr))
}

/** A wildcard matches exactly one label, as in certificates (RFC 9525 §6.3). */
function toWildcard(host: string): string {
  return host.replace(/^[^.]+\./, '*.')
}

function parseEntries(entries: readonly string[]): AllowEntry[] {
  return entries.map(parseEntry).filter((entry) => typeof entry !== 'string')
}

function parseEntry(text: string): AllowEntry | string {
  const [rangeText, suffix] = splitExpiry(text)
  const range = parseRange(rangeText)
  if (typeof range === 'string') return range
  const expiresAtMs = parseExpiry(suffix)
  if (expiresAtMs === undefined) return `the expiry after @ must be ${TIME_FORMAT_HINT}`
  return { ...range, text, expiresAtMs }
}

/** Splits an entry before its `@`. The suffix is empty if there is none. */
function splitExpiry(text: string): [range: string, suffix: string] {
  const index = text.indexOf('@')
  return index < 0 ? [text, ''] : [text.slice(0, index), text.slice(index)]
}

function parseExpiry(suffix: string): number | undefined {
  if (suffix === '') return Infinity
  // A bare date has no zone, and could mean either the start or the end of that day.
  return suffix.includes(':') ? parseTime(suffix.slice(1)) : undefined
}

function parseRange(text: string): TargetRange | string {
  const [, bracketedHost, plainHost, first, last = first] = ENTRY_PATTERN.exec(text) ?? []
  const host = bracketedHost ?? plainHost
  if (host === undefined) return 'an entry must have the form host:port'
  const firstPort = first === undefined ? 1 : (parsePort(first) ?? 0)
  const lastPort = last === undefined ? PORT_MAX : (parsePort(last) ?? 0)
  if (firstPort < 1 || lastPort < firstPort)
    return 'ports must be between 1 and 65535, with the lower one first'
  const cidr = parseCidr(host, { isStrict: true })
  if (cidr !== undefined) {
    return isUnspecified(cidr)
      ? 'the unspecified address (0.0.0.0 or ::) cannot be a target'
      : { cidr, firstPort, lastPort }
  }
  if (host.includes('/')) return 'a CIDR range must be a network address and a prefix length'
  const wildcard = host.startsWith('*.') ? '*.' : ''
  const name = parseTargetName(host.slice(wildcard.length))
  if (name === 'localhost')
    return 'loopback cannot be allowed by host name: use 127.0.0.1 instead of localhost'
  if (name === undefined) return 'the host must be an IP address or a host name'
  return { name: wildcard + name, firstPort, lastPort }
}
