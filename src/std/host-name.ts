/**
 * Normalizes a host for comparison: lowercases it, and strips the port and any trailing dot.
 * `App.Example.com.:8000` → `app.example.com`.
 */
export function normalizeHost(host: string): string {
  return host.replace(/:\d*$/, '').replace(/\.$/, '').toLowerCase()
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

/**
 * Approximates the registered domain (eTLD+1), by which CAs count certificates and browsers scope
 * cookies: `example.com`, `example.co.uk`. Piko has no public suffix list, so the result may be too
 * short, in which case unrelated domains appear to be one.
 */
export function getRegisteredDomain(name: string): string {
  const labelCount = /\.(co|com|org|net|ac|edu|gov|ne|or)\.[a-z]{2}$/.test(name) ? 3 : 2
  return name.split('.').slice(-labelCount).join('.')
}
