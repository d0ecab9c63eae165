import { getDomain } from 'tldts'

/** Browsers and CAs also honor the list's private section, which has suffixes like duckdns.org. */
const OPTIONS = { allowPrivateDomains: true, extractHostname: false } as const

/**
 * Returns the registered domain (eTLD+1) of a lowercase host name, by which CAs count certificates
 * and browsers scope cookies. An IP address or a public suffix is returned unchanged.
 */
export function getRegisteredDomain(name: string): string {
  return getDomain(name, OPTIONS) ?? name
}
