import {
  ANY_SEGMENTS,
  mayStartWith,
  type NormalizedSegment,
  normalizePath,
  percentDecode,
  toUtf8Bytes,
} from './path-readings.ts'

/**
 * A request path, parsed for prefix matching. Servers normalize paths differently, so a match has
 * three outcomes. For the prefix `/admin`:
 *
 *     yes      /admin/50%25.txt
 *     maybe    /Admin   /admin;x   /admin%2Fx   //admin   /x/%2e%2e/admin
 *     no       /files/admin   /@acme%2Fadmin   /Wait...
 */
export interface RequestPath {
  /** The segments as sent. */
  readonly segments: readonly string[]
  /** What servers may make of the segments. Undefined if they can only differ in case. */
  readonly normalized: readonly NormalizedSegment[] | undefined
}

/** A path that a server could resolve to anything, even to a location above its root. */
export const ANY_PATH: RequestPath = { segments: [], normalized: [ANY_SEGMENTS] }

/** Fast path: no percent-encoding, no empty segment and no segment that ends in a dot. */
const PLAIN_PATH = /^(?:\/[\w.~@=,-]*[\w~@=,-])*\/?$/
const PLAIN_SEGMENT = /^[\w.~@=,-]*$/

/** An encoded letter, digit or dot. Routers that match before decoding see another name. */
const NEEDLESS_ESCAPE = /%(?:2e|3\d|[46][1-9a-f]|[57][\da])/i

/** A segment that servers interpret differently, and that therefore cannot be part of a prefix. */
const AMBIGUOUS_SEGMENT = /[/\\;?#%\p{C}]|::|^\s|[.\s]$|^$/u

/** Parses the path of a request target, which must be in origin-form or `*`. */
export function parseRequestPath(target: string): RequestPath {
  const queryIndex = target.indexOf('?')
  const path = queryIndex < 0 ? target : target.slice(0, queryIndex)
  if (!path.startsWith('/')) return ANY_PATH
  if (PLAIN_PATH.test(path)) return { segments: splitPath(path), normalized: undefined }
  const normalized = normalizePath(path)
  return normalized === undefined ? ANY_PATH : { segments: splitPath(path), normalized }
}

/** Extends a path so that it may match every prefix below it. */
export function withDescendants(path: RequestPath): RequestPath {
  if (path === ANY_PATH) return path
  return { segments: path.segments, normalized: [...getNormalized(path), ANY_SEGMENTS] }
}

/**
 * Whether a path starts with the decoded segments of `prefix`. Returns `maybe` if that depends on
 * how the server normalizes the path.
 */
export function matchPathPrefix(
  path: RequestPath,
  prefix: readonly string[],
): 'yes' | 'no' | 'maybe' {
  const { segments, normalized } = path
  if (prefix.every((name, i) => isExactly(segments[i], name))) return 'yes'
  if (normalized === undefined && prefix.every((name) => PLAIN_SEGMENT.test(name))) {
    const isMatch = prefix.every((name, i) => segments[i]?.toLowerCase() === name.toLowerCase())
    return isMatch ? 'maybe' : 'no'
  }
  const prefixSegments = normalizePath(toUtf8Bytes(`/${prefix.join('/')}`)) ?? []
  const names = prefixSegments.map(({ name }) => name)
  return mayStartWith(getNormalized(path), names) ? 'maybe' : 'no'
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

function getNormalized({ segments, normalized }: RequestPath): readonly NormalizedSegment[] {
  return normalized ?? normalizePath(`/${segments.join('/')}`) ?? [ANY_SEGMENTS]
}

/** Whether every server reads the segment as `name`. */
function isExactly(segment: string | undefined, name: string): boolean {
  // One UTF-16 code unit takes at most nine characters when percent-encoded.
  if (segment === undefined || segment.length > 9 * name.length) return false
  if (PLAIN_SEGMENT.test(segment)) return segment === name
  return !NEEDLESS_ESCAPE.test(segment) && percentDecode(segment) === toUtf8Bytes(name)
}
