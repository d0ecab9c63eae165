import { hostname } from 'node:os'
import { normalizeHost } from '#std/host-name.ts'
import { isIpAddress } from '#std/host-port.ts'
import { parseDomain } from './host-pattern.ts'

/**
 * Suffixes under which an attacker cannot register a name: localhost (RFC 6761 §6.3), and the
 * private-use domains of Kubernetes and ICANN.
 */
const PRIVATE_SUFFIXES = ['.localhost', '.svc', '.cluster.local', '.internal'] as const

/**
 * An allowlist of Host values for a port, which protects against DNS rebinding. If `evil.example`
 * resolves to the port's address, a browser treats the port as that site's origin, and only the
 * Host header reveals the attack.
 */
export class HostAllowList {
  private readonly names: ReadonlySet<string>
  private readonly suffixes: readonly string[]
  private readonly allowsAny: boolean

  /**
   * `configuredNames` holds host names, suffixes like `.example.com`, or `*` for any name.
   * `localNames` holds additional names of this machine and its ports.
   */
  constructor(configuredNames: readonly string[], localNames: readonly string[] = []) {
    const allPatterns = configuredNames.flatMap((name) => parseEntry(name) ?? [])
    this.allowsAny = allPatterns.includes('*')
    this.suffixes = [...PRIVATE_SUFFIXES, ...allPatterns.filter((name) => name.startsWith('.'))]
    this.names = new Set([...allPatterns, ...[hostname(), ...localNames].map(normalizeHost)])
  }

  /**
   * Whether a Host header value is allowed. IP addresses are always allowed, because DNS rebinding
   * requires a host name. Single-label names are also allowed, because they do not exist in public
   * DNS.
   */
  includes(host: string): boolean {
    const name = normalizeHost(host)
    if (this.allowsAny || !name.includes('.') || isIpAddress(name)) return true
    return this.names.has(name) || this.suffixes.some((suffix) => name.endsWith(suffix))
  }
}

/** Whether `text` is a valid Host allowlist entry: a name, a domain suffix, or `*`. */
export function isHostPattern(text: string): boolean {
  return parseEntry(text) !== undefined
}

function parseEntry(text: string): string | undefined {
  if (text === '*') return text
  const name = parseDomain(text)
  return name !== undefined && /^\*?\./.test(text) ? `.${name}` : name
}
