/**
 * A request path, parsed for rule matching. Services normalize paths differently: they may resolve
 * `..`, merge `//`, truncate at `;`, decode twice, or treat `\` as `/`. Only the segments before
 * the first ambiguous one are trusted. If the rest of the path could contain `..`, no segment is
 * trusted:
 *
 *     /api/v1/caf%C3%A9    api, v1, café
 *     /api/a%2Fb/c         api, followed by anything
 *     /api/%2e%2e/admin    anything
 */
export interface RequestPath {
  /** The unambiguous leading segments, percent-decoded. */
  readonly segments: readonly string[]
  /** True if the rest of the path is ambiguous, so `segments` may be followed by anything. */
  readonly isAmbiguous: boolean
}

/** A fully ambiguous path, which a service could resolve to anything. */
export const ANY_PATH: RequestPath = { segments: [], isAmbiguous: true }

/** Headers that override the request path in IIS and some PHP frameworks. */
export const PATH_OVERRIDE_HEADERS = ['x-original-url', 'x-rewrite-url']

/**
 * Fast path: matches the common case of a path with no percent-encoding, no empty segment and no
 * segment that ends in a dot.
 */
const PLAIN_PATH = /^(?:\/[\w.~@+=,-]*[\w~@+=,-])*\/?$/

/**
 * Matches a decoded segment that services interpret differently. For example, Windows strips
 * trailing dots and spaces from file names and gives `::` a special meaning.
 */
const AMBIGUOUS_SEGMENT = /[/\\;?#%\p{C}]|::|^\s|[.\s]$|^$/u

/**
 * Matches decoded text that could become a path traversal: two dots, an escape that may be decoded
 * again, or a control character that a service may strip.
 */
const POSSIBLE_TRAVERSAL = /\.\s*\.|%[\da-fu%]|\p{C}/iu

/** Parses the path of a request target, which must be in origin-form or `*`. */
export function parseRequestPath(target: string): RequestPath {
  const queryIndex = target.indexOf('?')
  const path = queryIndex < 0 ? target : target.slice(0, queryIndex)
  if (!path.startsWith('/')) return ANY_PATH
  const rawSegments = splitPath(path)
  if (PLAIN_PATH.test(path)) return { segments: rawSegments, isAmbiguous: false }
  const segments = rawSegments.map((segment) => decodeSegment(segment))
  // Some services normalize full-width characters to their ASCII equivalents.
  const normalizedSegments = segments.map((segment) => segment.normalize('NFKC'))
  const ambiguousIndex = normalizedSegments.findIndex(
    (segment, i) => AMBIGUOUS_SEGMENT.test(segment) || /%2e/i.test(rawSegments[i] ?? ''),
  )
  if (ambiguousIndex < 0) return { segments, isAmbiguous: false }
  if (POSSIBLE_TRAVERSAL.test(normalizedSegments.slice(ambiguousIndex).join('/'))) return ANY_PATH
  return { segments: segments.slice(0, ambiguousIndex), isAmbiguous: true }
}

/**
 * Whether a path matches a rule's path prefix. Returns `maybe` if that depends on how the service
 * normalizes the path.
 */
export function matchPathPrefix(
  path: RequestPath,
  prefix: readonly string[],
): 'yes' | 'no' | 'maybe' {
  let result: 'yes' | 'maybe' = 'yes'
  for (const [i, expected] of prefix.entries()) {
    const segment = path.segments[i]
    if (segment === undefined) return path.isAmbiguous ? 'maybe' : 'no'
    if (segment === expected) continue
    if (foldSegment(segment) !== foldSegment(expected)) return 'no'
    result = 'maybe'
  }
  return result
}

/** Splits a path into segments. `/a/b` and `/a/b/` have two; `/` and '' have none. */
export function splitPath(path: string): string[] {
  const segments = path.split('/').slice(1)
  if (segments.at(-1) === '') segments.pop()
  return segments
}

/** Validates the `path` of a rule. Returns an error message, or undefined if it is valid. */
export function validatePathPrefix(prefix: string): string | undefined {
  if (prefix === '') return undefined
  if (!prefix.startsWith('/')) return 'path must begin with /'
  if (prefix.includes('*')) return 'path has no wildcards: it covers all paths below it'
  return splitPath(prefix).some((segment) => AMBIGUOUS_SEGMENT.test(segment.normalize('NFKC')))
    ? 'path must be plain: no %, ?, #, ;, \\ or //, and no part that ends in a dot'
    : undefined
}

/**
 * Percent-decodes a segment. Invalid UTF-8 could be an overlong encoding of any character, so a
 * control character is returned instead, which marks the segment as ambiguous.
 */
function decodeSegment(segment: string): string {
  const escapedSegment = segment.replaceAll(
    /[\x80-\xff]/g,
    (byte) => `%${byte.charCodeAt(0).toString(16)}`,
  )
  try {
    return decodeURIComponent(escapedSegment)
  } catch {
    return '\0'
  }
}

/** Folds case and strips accents, both of which some file systems and routers ignore. */
function foldSegment(segment: string): string {
  if (/^[ -~]*$/.test(segment)) return segment.toLowerCase()
  return segment.normalize('NFKD').replaceAll(/\p{M}/gu, '').toUpperCase().toLowerCase()
}
