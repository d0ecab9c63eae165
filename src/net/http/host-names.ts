import { hostname } from 'node:os'
import { hostNameOf } from '../../std/host-name.ts'
import { isIpAddress } from '../../std/host-port.ts'
import { parseDomain } from './host-pattern.ts'

/**
 * Suffixes under which no attacker can register a name that resolves to a node: localhost (RFC 6761
 * §6.3), and the private names of Kubernetes and ICANN.
 */
const PRIVATE_SUFFIXES = ['.localhost', '.svc', '.cluster.local', '.internal'] as const

/**
 * The names under which a port is reachable. They protect against DNS rebinding: if `evil.example`
 * resolves to the port’s address, a browser takes the port for the server of that page. Only the
 * Host of its requests reveals it.
 */
export class HostNames {
  private readonly names: ReadonlySet<string>
  private readonly suffixes: readonly string[]
  private readonly isAny: boolean

  /**
   * `listed` are names, suffixes like `.example.com`, or `*` for every name. `own` are further
   * names of this machine and its ports.
   */
  constructor(listed: readonly string[], own: readonly string[] = []) {
    const all = listed.flatMap((name) => entryOf(name) ?? [])
    this.isAny = all.includes('*')
    this.suffixes = [...PRIVATE_SUFFIXES, ...all.filter((name) => name.startsWith('.'))]
    this.names = new Set([...all, ...[hostname(), ...own].map(hostNameOf)])
  }

  /**
   * Whether the value of a Host field names the port. IP addresses always do, because a page with
   * DNS rebinding has a name, and so do names without a dot, which the public DNS does not have.
   */
  includes(host: string): boolean {
    const name = hostNameOf(host)
    if (this.isAny || !name.includes('.') || isIpAddress(name)) return true
    return this.names.has(name) || this.suffixes.some((suffix) => name.endsWith(suffix))
  }
}

/** Whether `text` is a valid entry: a name, a suffix, or `*`. */
export function isHostPattern(text: string): boolean {
  return entryOf(text) !== undefined
}

function entryOf(text: string): string | undefined {
  if (text === '*') return text
  const name = parseDomain(text)
  return name !== undefined && /^\*?\./.test(text) ? `.${name}` : name
}
