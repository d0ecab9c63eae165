/**
 * Models how servers normalize a path. Each server applies some of the steps in this file, in its
 * own order. Instead of trying every combination, all steps are applied at once. No step removes a
 * separator, so a name that any server could read at some position is also in the result.
 *
 * Strings here hold one byte per character.
 */

/** A path segment after every normalization that a server might apply. */
export interface NormalizedSegment {
  readonly name: string
  /** True if some server drops the segment, so that the next segment takes its position. */
  readonly isOptional: boolean
  /** True if only a part of the name is known, and any segments may follow. */
  readonly isPartial: boolean
}

export const ANY_SEGMENTS: NormalizedSegment = { name: '', isOptional: true, isPartial: true }

/** Limits the work per request. Later segments count as unknown. */
const SEGMENTS_MAX = 64

/** A path that exceeds these limits may lead anywhere. Few servers accept one that long. */
const DECODING_ROUNDS_MAX = 8
const NON_ASCII_BYTES_MAX = 8 * 1024

/**
 * Replaces control characters and bytes that are not UTF-8. Servers drop them, end the path at
 * them, or decode them in another charset.
 */
const UNKNOWN = '\0'

/**
 * A segment of two dots, once whitespace and any suffix such as `;x` are removed. Also `....//` and
 * `..././`, which become one when a filter deletes `../` from them.
 */
const PARENT_SEGMENT = /\/[ \0]*\.[ \0]*\.(?:(?: [. ]*)?(?:$|[/;?#:\0])|\.+\/[./])/

/**
 * Input that lenient decoders turn into a dot, slash or `%`: overlong UTF-8, an escape with a
 * control character inside, and an escape whose second digit is a character just after `9`.
 */
const DISGUISED_ASCII =
  /\xc0[\xa5\xae\xaf]|\xc1\x9c|\xe0[\x80-\x9f]|[\xf0\xf8\xfc]\x80|%[2-7]?\0|%[2-7][:-@]/

/** A name ends at a path parameter, a decoded query or fragment, or an NTFS stream. */
const NAME = /^[ \0]*.*?(?=[;?#\0]|:[:$]|$)/

/** A run of valid multi-byte UTF-8 (RFC 3629 §4), or else one byte that is not printable ASCII. */
const NON_ASCII = new RegExp(
  String.raw`((?:(?:[\xc2-\xdf]|\xe0[\xa0-\xbf]|\xed[\x80-\x9f]|` +
    String.raw`(?:[\xe1-\xec\xee\xef]|\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])` +
    String.raw`[\x80-\xbf])[\x80-\xbf]){1,256})|[^ -~]`,
  'g',
)

/**
 * Normalizes a path that starts with `/`. Returns undefined if a server could read `..` in it.
 * With symlinks and aliases, such a path can lead anywhere.
 */
export function normalizePath(path: string): NormalizedSegment[] | undefined {
  const decodedPath = decodeFully(path)
  if (decodedPath === undefined || PARENT_SEGMENT.test(decodedPath)) return undefined
  const texts = decodedPath.slice(1).split('/', SEGMENTS_MAX)
  // URL parsers read `//x/admin` as the path `/admin` on the host `x`.
  let isRestOptional = /^\/[. \0]*\//.test(decodedPath)
  const segments = texts.map((text) => {
    const [head = ''] = NAME.exec(text) ?? []
    const name = trimName(head)
    // With an nginx `alias` for `/static`, `/static../x` is a sibling of that directory.
    const isOptional = isRestOptional || name === '' || /[^.]\.\.$/.test(text)
    // Java servers remove a path parameter before decoding, including any `%2F` in it.
    isRestOptional ||= text.includes(';')
    return { name, isOptional, isPartial: text.slice(0, head.length + 1).includes(UNKNOWN) }
  })
  return texts.length < SEGMENTS_MAX ? segments : [...segments, ANY_SEGMENTS]
}

/** Whether some server could read a path that starts with `names` from these segments. */
export function mayStartWith(
  segments: readonly NormalizedSegment[],
  names: readonly string[],
): boolean {
  let matchedCounts = new Set([0])
  for (const { name, isOptional, isPartial } of segments) {
    const nextCounts = new Set(isOptional ? matchedCounts : [])
    for (const count of matchedCounts) {
      const expected = names[count]
      if (expected === undefined || (isPartial && mayContain(expected, name))) return true
      if (expected === name) nextCounts.add(count + 1)
    }
    if (nextCounts.size === 0) return false
    matchedCounts = nextCounts
  }
  return matchedCounts.has(names.length)
}

/** Decodes `%XX` escapes once. Any other `%` is kept. */
export function percentDecode(bytes: string): string {
  return bytes.replaceAll(/%[\da-f]{2}/gi, (escape) => fromHex(escape.slice(1)))
}

/** Percent-encodes the bytes above ASCII. */
export function percentEncodeNonAscii(bytes: string): string {
  return bytes.replaceAll(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`)
}

export function toUtf8Bytes(text: string): string {
  return text.replaceAll(/[^\0-\x7f]+/g, (run) =>
    percentDecode(encodeURIComponent(run.replaceAll(/\p{Cs}/gu, UNKNOWN))),
  )
}

/** Decodes and folds until nothing changes, because each server in a chain may decode again. */
function decodeFully(path: string): string | undefined {
  let bytes = path
  for (let round = 0; round < DECODING_ROUNDS_MAX; round++) {
    if (DISGUISED_ASCII.test(bytes)) return undefined
    if (bytes.replaceAll(/[ -~]+/g, '').length > NON_ASCII_BYTES_MAX) return undefined
    // `%uXXXX` is an extension of IIS and Jetty.
    let next = percentDecode(bytes).replaceAll(/%u[\da-f]{4}/gi, (escape) =>
      toUtf8Bytes(fromHex(escape.slice(2))),
    )
    if (next === bytes) next = bytes.replaceAll(NON_ASCII, (_, run?: string) => foldUnicode(run))
    if (next === bytes)
      return bytes.replaceAll('\\', '/').replaceAll(/[a-z]+/g, (word) => word.toUpperCase())
    bytes = next
  }
  return undefined
}

/**
 * Removes the differences that some file systems and routers ignore: case, accents, full-width
 * forms and invisible characters. Windows code pages also map a few symbols to slashes.
 */
function foldUnicode(utf8: string | undefined): string {
  if (utf8 === undefined) return UNKNOWN
  const text = decodeURIComponent(percentEncodeNonAscii(utf8))
    .normalize('NFKD')
    .replaceAll(/[\p{M}\p{Cf}]/gu, '')
    .replaceAll(/\p{Cc}/gu, UNKNOWN)
    .replaceAll(/\s/g, ' ')
    .replaceAll(/[¥₩⁄∕∖]/g, '/')
  return toUtf8Bytes(text.toLowerCase().toUpperCase())
}

/** Routers trim spaces, Windows also trims trailing dots, and form decoders read `+` as a space. */
function trimName(text: string): string {
  const [name = ''] = /^.*[^. \0]/.exec(text) ?? []
  return name.replace(/^[ \0]+/, '').replaceAll('+', ' ')
}

/** In an unknown charset, any bytes could spell a name that is not ASCII. */
function mayContain(name: string, part: string): boolean {
  return name.includes(part) || /[\x80-\xff]/.test(name)
}

function fromHex(digits: string): string {
  return String.fromCharCode(Number.parseInt(digits, 16))
}
