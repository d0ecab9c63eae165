import type { IncomingHttpHeaders } from 'node:http'
import { gunzipSync } from 'node:zlib'
import { localReply, requestError, type LocalReply } from './local-reply.ts'

/** A file as it is served. */
export interface StaticFile {
  readonly contentType: string
  /** Differs whenever the content does. */
  readonly hash: string
  /** The content: compressed with gzip, in base64. */
  readonly gzip: string
}

/** The pages load their own files and talk to their own port: nothing else, and no inline code. */
const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ')

const SECURITY_FIELDS = {
  'content-security-policy': POLICY,
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
} as const

const A_YEAR = 'public, max-age=31536000, immutable'

/** `app-4F2K.js`: the name changes with the content. */
const HASHED_NAME = /^([a-z]+)-[A-Z0-9]+(\.[a-z]+)$/

const TAKES_GZIP = /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/

/** The folder of a port's pages. */
export const PAGES_PATH = '/ui/'

/** Leads a browser to the pages. The location is relative, for proxies that add a path. */
export const TO_PAGES = localReply(302, { location: 'ui/' })

interface FileRequest {
  readonly method: string
  readonly headers: IncomingHttpHeaders
}

/**
 * Serves the files of a web page: compressed, with an ETag, and with a policy under which a browser
 * loads nothing from elsewhere. Names that contain a hash are cached for good.
 *
 * During an upgrade, a page of one node may ask another one for its files. A node then sends its
 * own version of the file, uncached: any version of the program runs in any version of the page.
 */
export class StaticPages {
  private readonly files: ReadonlyMap<string, StaticFile>
  /** The files by their names without the hash. */
  private readonly current: ReadonlyMap<string, StaticFile>

  constructor(files: Readonly<Record<string, StaticFile>>) {
    this.files = new Map(Object.entries(files))
    this.current = new Map(
      Object.entries(files).map(([name, file]) => [name.replace(HASHED_NAME, '$1$2'), file]),
    )
  }

  /** The response to a request for the file `name`; '' is the page itself. */
  respond({ method, headers }: FileRequest, name: string): LocalReply {
    if (method !== 'GET' && method !== 'HEAD') {
      return { ...requestError(405, 'this path has GET only'), fields: { Allow: 'GET, HEAD' } }
    }
    if (this.files.size === 0) return requestError(404, 'the pages are not built: npm run build')
    const exact = this.files.get(name === '' ? 'index.html' : name)
    const file = exact ?? this.current.get(name.replace(HASHED_NAME, '$1$2'))
    if (file === undefined) return requestError(404, `no file ${name.slice(0, 100)}`)
    const isLasting = exact !== undefined && HASHED_NAME.test(name)
    return fileReply(file, headers, isLasting ? A_YEAR : 'no-cache')
  }
}

function fileReply(file: StaticFile, headers: IncomingHttpHeaders, cache: string): LocalReply {
  const etag = `"${file.hash}"`
  const fields = { ...SECURITY_FIELDS, etag, 'cache-control': cache, vary: 'accept-encoding' }
  if (headers['if-none-match']?.includes(etag) === true) return localReply(304, fields)
  const typed = { ...fields, 'content-type': file.contentType }
  const compressed = Buffer.from(file.gzip, 'base64')
  return TAKES_GZIP.test(headers['accept-encoding'] ?? '')
    ? localReply(200, { ...typed, 'content-encoding': 'gzip' }, compressed)
    : localReply(200, typed, gunzipSync(compressed))
}
