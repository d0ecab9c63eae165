import { domainToASCII } from 'node:url'
import { isHostOrWildcard } from '#std/host-name.ts'

/**
 * Parses a host name or single-level wildcard (`*.example.com`) and normalizes it for comparison.
 * Internationalized names become Punycode, as clients send them: `Bücher.example.` →
 * `xn--bcher-kva.example`. Returns undefined if the input is malformed.
 */
export function parseHostPattern(text: string): string | undefined {
  const [, wildcard = '', name = ''] = /^(\*\.)?([^*]*?)\.?$/.exec(text) ?? []
  // Use domainToASCII only when needed: it also drops paths and expands shortened IP addresses.
  const isInternational = /^[\w.\u0080-\u{10ffff}-]*$/u.test(name) && /[^ -~]/.test(name)
  const value = wildcard + (isInternational ? domainToASCII(name) : name.toLowerCase())
  return isHostOrWildcard(value) ? value : undefined
}

/**
 * Parses and normalizes a domain like `parseHostPattern`, ignoring a leading `.` or `*.`:
 * `*.Acme.example.` → `acme.example`. Returns undefined if the input is malformed.
 */
export function parseDomain(text: string): string | undefined {
  const name = parseHostPattern(text.replace(/^\*?\./, ''))
  return name?.startsWith('*') === true ? undefined : name
}
