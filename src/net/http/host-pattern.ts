import { domainToASCII } from 'node:url'
import { isHostOrWildcard } from '../../std/host-name.ts'

/**
 * A host name, or all names directly below a domain (`*.example.com`), in the form in which hosts
 * are compared, with international names as clients send them: `Bücher.example.` →
 * `xn--bcher-kva.example`. Undefined if it is malformed.
 */
export function parseHostPattern(text: string): string | undefined {
  const [, wildcard = '', name = ''] = /^(\*\.)?([^*]*?)\.?$/.exec(text) ?? []
  // Only for international names: domainToASCII drops a path, and expands short IP addresses.
  const isInternational = /^[\w.\u0080-\u{10ffff}-]*$/u.test(name) && /[^ -~]/.test(name)
  const value = wildcard + (isInternational ? domainToASCII(name) : name.toLowerCase())
  return isHostOrWildcard(value) ? value : undefined
}

/**
 * A domain, in the same form. A leading `.` or `*.` says no more than the domain does:
 * `*.Acme.example.` → `acme.example`. Undefined if it is malformed.
 */
export function parseDomain(text: string): string | undefined {
  const name = parseHostPattern(text.replace(/^\*?\./, ''))
  return name?.startsWith('*') === true ? undefined : name
}
