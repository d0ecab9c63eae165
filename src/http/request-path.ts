/**
 * The path of a request as rules see it. Services differ in how they read some paths: they resolve
 * `..`, merge `//`, cut at `;`, decode twice, or take `\` for `/`. Only the segments before the
 * first such place are certain, and none if the rest may lead upwards:
 *
 *     /api/v1/caf%C3%A9    api, v1, café
 *     /api/a%2Fb/c         api, and then anything
 *     /api/%2e%2e/admin    anything
 */
export interface RequestPath {
  /** Decoded. */
  readonly segments: readonly string[]
  /** Anything may follow them. */
  readonly isOdd: boolean
}

/** A path that may be any path. */
export const ANY_PATH: RequestPath = { segments: [], isOdd: true }

/** IIS and some PHP frameworks serve the path in these fields in place of that of the request. */
export const PATH_FIELDS = ['x-original-url', 'x-rewrite-url']

/** Nearly all paths: nothing to decode, and no segment is empty or ends in a dot. */
const PLAIN = /^(?:\/[\w.~@+=,-]*[\w~@+=,-])*\/?$/

/** In a decoded segment. Windows drops dots and blanks at the end of a name, and reads `::`. */
const ODD = /[/\\;?#%\p{C}]|::|^\s|[.\s]$|^$/u

/** In decoded text: two dots, an escape that may be decoded again, or what a service may drop. */
const MAY_CLIMB = /\.\s*\.|%[\da-fu%]|\p{C}/iu

/** `target` is in origin form, or `*`. */
export function readPath(target: string): RequestPath {
  const query = target.indexOf('?')
  const path = query < 0 ? target : target.slice(0, query)
  if (!path.startsWith('/')) return ANY_PATH
  const written = segmentsOf(path)
  if (PLAIN.test(path)) return { segments: written, isOdd: false }
  const segments = written.map((segment) => decoded(segment))
  // Some services turn the wide forms of characters into the usual ones.
  const narrow = segments.map((segment) => segment.normalize('NFKC'))
  const odd = narrow.findIndex((segment, i) => ODD.test(segment) || /%2e/i.test(written[i] ?? ''))
  if (odd < 0) return { segments, isOdd: false }
  if (MAY_CLIMB.test(narrow.slice(odd).join('/'))) return ANY_PATH
  return { segments: segments.slice(0, odd), isOdd: true }
}

/** Whether a path is at or below the prefix of a rule; `maybe` if that depends on the service. */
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

/** `/a/b` and `/a/b/` have two segments, `/` and '' have none. */
export function segmentsOf(path: string): string[] {
  const segments = path.split('/').slice(1)
  if (segments.at(-1) === '') segments.pop()
  return segments
}

/** Why a text cannot be the `path` of a rule; undefined if it can. */
export function prefixError(prefix: string): string | undefined {
  if (prefix === '') return undefined
  if (!prefix.startsWith('/')) return 'path must begin with /'
  if (prefix.includes('*')) return 'path has no wildcards: it covers all paths below it'
  return segmentsOf(prefix).some((segment) => ODD.test(segment.normalize('NFKC')))
    ? 'path must be plain: no %, ?, #, ;, \\ or //, and no part that ends in a dot'
    : undefined
}

/** A control character if it is not UTF-8: such bytes may be a long form of any character. */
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

/** Without the differences that some file systems and routers ignore: case and accents. */
function folded(segment: string): string {
  if (/^[ -~]*$/.test(segment)) return segment.toLowerCase()
  return segment.normalize('NFKD').replaceAll(/\p{M}/gu, '').toUpperCase().toLowerCase()
}
