/**
 * Normalizes a host for comparison: lowercases it, and strips the port and any trailing dot.
 * `App.Example.com.:8000` → `app.example.com`.
 */
export function normalizeHost(host: string): string {
  const name = host.includes(':') ? host.replace(/:\d*$/, '') : host
  return (name.endsWith('.') ? name.slice(0, -1) : name).toLowerCase()
}

/**
 * Looks up a host name, falling back to its wildcard. A wildcard matches exactly one label, as in
 * certificates (RFC 9525 §6.3).
 *
 *     app.example.com ─▶ "app.example.com" ─▶ "*.example.com"
 */
export function findByHost<Value>(
  values: ReadonlyMap<string, Value>,
  name: string,
): Value | undefined {
  if (values.size === 0) return undefined
  const exactMatch = values.get(name)
  if (exactMatch !== undefined) return exactMatch
  const dotIndex = name.indexOf('.')
  return dotIndex > 0 ? values.get(`*${name.slice(dotIndex)}`) : undefined
}

/**
 * Matches a host name with an optional `*.` prefix. Labels may contain letters, digits, `-` and
 * `_`.
 */
const HOST_PATTERN = /^(?:\*\.)?[a-z0-9_-]{1,63}(?:\.[a-z0-9_-]{1,63})*$/

const HOST_CHARACTERS_MAX = 253

/** Whether `text` is a normalized host name, optionally prefixed with `*.`. */
export function isHostOrWildcard(text: string): boolean {
  return text.length <= HOST_CHARACTERS_MAX && HOST_PATTERN.test(text)
}

/** Whether a normalized host name is `domain` or one of its subdomains, at any depth. */
export function isWithinDomain(name: string, domain: string): boolean {
  return name === domain || name.endsWith(`.${domain}`)
}

/** A certificate's name must leave room for the prefix `_acme-challenge.` of its DNS record. */
const CERTIFIABLE_DOMAIN = /^(?=.{1,237}$)[a-z\d-]+(\.[a-z\d-]+)+$/

/**
 * Returns an error unless `domain` is a lowercase DNS name that can have subdomains. With
 * `needsCertificate`, it must also be a name that a CA can certify.
 */
export function validateDomain(
  domain: string,
  { needsCertificate = false } = {},
): string | undefined {
  const isDnsName = isHostOrWildcard(`*.${domain}`) && !/(^|\.)\d+$/.test(domain)
  if (isDnsName && (!needsCertificate || CERTIFIABLE_DOMAIN.test(domain))) return undefined
  const kind = /[A-Z]/.test(domain) ? 'lowercase DNS name' : 'DNS name'
  return `domain must be a ${kind} such as piko.example.com, without https://, * or a port`
}
