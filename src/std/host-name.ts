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
