/**
 * A request path, parsed for rule matching. Services normalize paths differently: they may resolve
 * `..`, merge `//`, truncate at `;`, decode twice, or treat `\` as `/`. Only the segments before
 * the first ambiguous one are trusted, and none are if the remainder could traverse to a parent:
 *
 *     /api/v1/caf%C3%A9    api, v1, café
 *     /api/a%2Fb/c         api, followed by anything
 *     /api/%2e%2e/admin    anything
 */
export interface RequestPath {
  /** The unambiguous leading segments, percent-decoded. */
  readonly segments: readonly string[]
  /** True if the rest of the path is ambiguous, so `segments` may be followed by anything. */
  readonly isOdd: boolean
}

/** A fully ambiguous path, which a service could resolve to anything. */
export const ANY_PATH: RequestPath = { segments: [], isOdd: true }

/** Headers that override the request path in IIS and some PHP frameworks. */
export const PATH_FIELDS = ['x-original-url', 'x-rewrite-url']

/**
 * Fast path that matches almost all paths: no escapes, and no segment is empty or ends in a dot.
 */
const PLAIN = /^(?:\/[\w.~@+=,-]*[\w~@+=,-])*\/?$/

/**
 * Matches a decoded segment that services interpret differently. For example, Windows strips
 * trailing dots and spaces from file names and gives `::` a special meaning.
 */
const ODD = /[/\\;?#%\p{C}]|::|^\s|[.\s]$|^$/u

/**
 * Matches decoded text that could become a path traversal: two dots, an escape that may be decoded
 * again, or a control character that a service may strip.
 */
const MAY_CLIMB = /\.\s*\.|%[\da-fu%]|\p{C}/iu

/** Parses the path of a request target, which must be in origin-form or `*`. */
export function readPath(target: string): RequestPath {
  const query = target.indexOf('?')
  const path = query < 0 ? target : target.slice(0, query)
  if (!path.startsWith('/')) return ANY_PATH
  const written = segmentsOf(path)
  if (PLAIN.test(path)) return { segments: written, isOdd: false }
  const segments = written.map((segment) => decoded(segment))
  // Some services normalize full-width characters to their ASCII equivalents.
  const narrow = segments.map((segment) => segment.normalize('NFKC'))
  const odd = narrow.findIndex((segment, i) => ODD.test(segment) || /%2e/i.test(written[i] ?? ''))
  if (odd < 0) return { segments, isOdd: false }
  if (MAY_CLIMB.test(narrow.slice(odd).join('/'))) return ANY_PATH
  return { segments: segments.slice(0, odd), isOdd: true }
}

/**
 * Whether a path matches a rule's path prefix. Returns `maybe` if that depends on how the service
 * normalizes the path.
 */
export function isBelow(path: RequestPath, prefix: readonly string[]): 'yes' | 'no' | 'maybe' {
  let answer: 'yes' | 'maybe' = 'yes'
  for (const [i, wanted] of prefix.entries()) {
    const segment = path.segments[i]
    if (segment === undefined) return path.isOdd ? 'maybe' : 'no'
    if (segment === wanted) continue
    if (folded(segment) !== folded(wanted)) return 'no'
    answer = 'maybe'
  }
  return answer
}

/** Splits a path into segments. `/a/b` and `/a/b/` have two; `/` and '' have none. */
export function segmentsOf(path: string): string[] {
  const segments = path.split('/').slice(1)
  if (segments.at(-1) === '') segments.pop()
  return segments
}

/** Validates the `path` of a rule. Returns an error message, or undefined if it is valid. */
export function prefixError(prefix: string): string | undefined {
  if (prefix === '') return undefined
  if (!prefix.startsWith('/')) return 'path must begin with /'
  if (prefix.includes('*')) return 'path has no wildcards: it covers all paths below it'
  return segmentsOf(prefix).some((segment) => ODD.test(segment.normalize('NFKC')))
    ? 'path must be plain: no %, ?, #, ;, \\ or //, and no part that ends in a dot'
    : undefined
}

/**
 * Percent-decodes a segment. Invalid UTF-8 could be an overlong encoding of any character, so it
 * decodes to a control character, which makes the segment ambiguous.
 */
function decoded(segment: string): string {
  const escaped = segment.replaceAll(
    /[\x80-\xff]/g,
    (byte) => `%${byte.charCodeAt(0).toString(16)}`,
  )
  try {
    return decodeURIComponent(escaped)
  } catch {
    return '\0'
  }
}

/** Folds case and strips accents, both of which some file systems and routers ignore. */
function folded(segment: string): string {
  if (/^[ -~]*$/.test(segment)) return segment.toLowerCase()
  return segment.normalize('NFKD').replaceAll(/\p{M}/gu, '').toUpperCase().toLowerCase()
}
