import { headerValue, type RawHeaders, withoutHeader } from '#core/http/headers.ts'
import { parseResourceUrl } from '#core/http/path-headers.ts'
import type { BodyFraming } from '#core/http1/body/body-framing.ts'
import type { ResponseHead } from '#core/http1/head/head-parser.ts'
import { decodeLatin1, encodeLatin1 } from './latin1.ts'

/** Maps a path of the service to the path that the client uses. */
export type PathMapper = (path: string) => string

/** An `href` start tag with any namespace prefix, and its text. */
const HREF = /(<(?:[\w.-]+:)?href(?:\s[^<>]*)?>\s*)([^<]*)/g

/** The longest element that is buffered until its end. Longer ones are passed on unchanged. */
const PENDING_BYTES_MAX = 16 * 1024

/**
 * Rewrites the `href` elements of a streamed WebDAV directory listing (RFC 4918 §9.1, §14.7).
 * Clients ignore entries outside the directory they asked for, so without this a service under
 * another path would appear empty.
 */
export class MultiStatusRewriter {
  private readonly mapPath: PathMapper
  /** The text from the last `<`, which may be an incomplete `href`. */
  private pending = ''

  /** Returns undefined unless the response is an uncompressed 207 with a body. */
  static forResponse(
    { status, headers }: ResponseHead,
    framing: BodyFraming,
    mapPath: PathMapper | undefined,
  ): MultiStatusRewriter | undefined {
    if (mapPath === undefined || status !== 207 || framing.kind === 'none') return undefined
    const isCompressed = headerValue(headers, 'content-encoding') !== undefined
    return isCompressed ? undefined : new MultiStatusRewriter(mapPath)
  }

  private constructor(mapPath: PathMapper) {
    this.mapPath = mapPath
  }

  /** Returns the rewritten bytes that are complete so far, which may be none. */
  push(bytes: Uint8Array): Uint8Array {
    const text = this.pending + decodeLatin1(bytes, 0, bytes.length)
    const tagStart = text.lastIndexOf('<')
    const end = tagStart < 0 ? 0 : tagStart
    const rewritten = text.slice(0, end).replaceAll(HREF, (element, tag: string, href: string) => {
      const url = parseResourceUrl(href)
      return url === undefined ? element : tag + url.origin + this.mapPath(url.path)
    })
    const rest = text.slice(end)
    const isBuffered = tagStart >= 0 && rest.length <= PENDING_BYTES_MAX
    this.pending = isBuffered ? rest : ''
    return encodeLatin1(isBuffered ? rewritten : rewritten + rest)
  }

  /** Returns the remaining bytes at the end of the body. */
  end(): Uint8Array {
    return encodeLatin1(this.pending)
  }
}

/** Whether the response to this method is a directory listing that must be rewritten. */
export function isListing(method: string): boolean {
  return method === 'PROPFIND' || method === 'PROPPATCH'
}

/** Asks for a listing without compression, so that it can be rewritten. */
export function withUncompressedListing(method: string, headers: RawHeaders): RawHeaders {
  return isListing(method) ? withoutHeader(headers, 'accept-encoding') : headers
}
