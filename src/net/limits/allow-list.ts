import { parseTargetName } from '../../protocol/target.ts'
import { type HostPort, parsePort } from '../../std/host-port.ts'
import { ipBytes } from '../../std/ip-address.ts'

/** The forms of an entry, for help and error messages. */
export const ALLOW_FORMS =
  'an address, a network or a name, and ports: 10.0.0.0/24:5432, [fd00::/64]:8000-8099, ' +
  'db.corp:*, *.corp.example:443'

/** A network as the bits of its prefix, after a mark of the family: `4:00001010` is 10.0.0.0/8. */
type Prefix = string

interface Entry {
  /** An entry has either a network or a name, which may begin with `*.`. */
  readonly prefix?: Prefix
  readonly name?: string
  readonly firstPort: number
  readonly lastPort: number
}

const PORT_MAX = 65_535
const ENTRY = /^(?:\[([^\]]*:[^\]]*)\]|([^:]+)):(?:\*|(\d+)(?:-(\d+))?)$/

/** Addresses of the machine itself and of its link, where clouds hand out credentials. */
const LOCAL = ['127.0.0.0/8', '169.254.0.0/16', '::1', 'fe80::/10', 'fd00:ec2::254']

/** Addresses of no host. The kernel takes 0.0.0.0 and :: for the machine itself. */
const NOWHERE = ['0.0.0.0/8', '::']

const LOCAL_PREFIXES = LOCAL.map((network) => prefixOf(network) as Prefix)
const NOWHERE_PREFIXES = NOWHERE.map((network) => prefixOf(network) as Prefix)

/**
 * The targets that an agent dials, or that a token may ask for. Targets are those of `parseTarget`.
 * A loopback or link-local address needs an entry that lies within these networks: neither
 * 0.0.0.0/0 nor a name permits it.
 */
export class AllowList {
  private readonly entries: readonly Entry[]

  /** An entry that is malformed permits nothing. */
  constructor(entries: readonly string[]) {
    this.entries = entries.map(parseEntry).filter((entry) => typeof entry !== 'string')
  }

  /** Whether an entry has the target as written: an address by its network, a name as such. */
  lists(target: HostPort): boolean {
    const { host, port } = target
    if (ipBytes(host) !== undefined) return this.permits(target, host)
    // An asterisk stands for one label, as in certificates (RFC 9525 §6.3).
    const wildcard = host.replace(/^[^.]+\./, '*.')
    return this.entriesOf(port).some(({ name }) => name === host || name === wildcard)
  }

  /** Whether an entry has this very name, so that the operator chose it and not a caller. */
  listsExactly({ host, port }: HostPort): boolean {
    return this.entriesOf(port).some(({ name }) => name === host)
  }

  /** Whether some address of the name could be permitted. Other names are not even resolved. */
  mayPermit(target: HostPort): boolean {
    return this.lists(target) || this.entriesOf(target.port).some(({ name }) => name === undefined)
  }

  /** Whether `address` may be dialled for the target: it is its host, or what that resolves to. */
  permits(target: HostPort, address: string): boolean {
    const bits = prefixOf(address)
    if (bits === undefined || NOWHERE_PREFIXES.some((none) => bits.startsWith(none))) return false
    const local = LOCAL_PREFIXES.find((prefix) => bits.startsWith(prefix))
    const covers = ({ prefix }: Entry): boolean =>
      prefix !== undefined && bits.startsWith(prefix) && prefix.startsWith(local ?? '')
    if (this.entriesOf(target.port).some(covers)) return true
    return local === undefined && ipBytes(target.host) === undefined && this.lists(target)
  }

  private entriesOf(port: number): readonly Entry[] {
    return this.entries.filter(({ firstPort, lastPort }) => firstPort <= port && port <= lastPort)
  }
}

/** Why `text` is no entry of an allow-list; undefined if it is one. */
export function allowEntryMistake(text: string): string | undefined {
  const entry = parseEntry(text)
  return typeof entry === 'string' ? entry : undefined
}

function parseEntry(text: string): Entry | string {
  const [, inBrackets, plain, first, last = first] = ENTRY.exec(text) ?? []
  const host = inBrackets ?? plain
  if (host === undefined) return 'an entry needs a host and a port'
  const firstPort = first === undefined ? 1 : (parsePort(first) ?? 0)
  const lastPort = last === undefined ? PORT_MAX : (parsePort(last) ?? 0)
  if (firstPort < 1 || lastPort < firstPort) return 'ports are 1 to 65535, the lower one first'
  const prefix = prefixOf(host)
  if (prefix !== undefined) {
    const isNowhere = NOWHERE_PREFIXES.some((none) => prefix.startsWith(none))
    return isNowhere ? 'no host has this address' : { prefix, firstPort, lastPort }
  }
  if (host.includes('/')) return 'a network is its first address and a length'
  const wildcard = host.startsWith('*.') ? '*.' : ''
  const name = parseTargetName(host.slice(wildcard.length))
  if (name === 'localhost') return 'a name never permits loopback: write 127.0.0.1'
  if (name === undefined) return 'the host is neither an address nor a name'
  return { name: wildcard + name, firstPort, lastPort }
}

/** Undefined for other texts, and for a network with bits after its prefix: 10.0.0.7/24. */
function prefixOf(network: string): Prefix | undefined {
  const [, address = '', written] = /^([^/]+)(?:\/(0|[1-9]\d{0,2}))?$/.exec(network) ?? []
  const bytes = ipBytes(address)
  if (bytes === undefined) return undefined
  const bits = Array.from(bytes, (byte) => byte.toString(2).padStart(8, '0')).join('')
  const length = Number(written ?? bits.length)
  if (length > bits.length || bits.includes('1', length)) return undefined
  // IPv4-mapped addresses are those of IPv4 (RFC 4291 §2.5.5.2).
  return `${bytes.length === 4 ? 4 : 6}:${bits.slice(0, length)}`.replace(/^6:0{80}1{16}/, '4:')
}
