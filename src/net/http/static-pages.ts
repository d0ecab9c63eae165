import type { IncomingHttpHeaders } from 'node:http'
import { gunzipSync } from 'node:zlib'
import { localReply, requestError, type LocalReply } from './local-reply.ts'

/** A static asset, ready to serve. */
export interface StaticFile {
  readonly contentType: string
  /** A hash of the content, used as the ETag. */
  readonly hash: string
  /** The gzipped content, base64-encoded. */
  readonly gzip: string
}

/**
 * A Content Security Policy that allows only same-origin assets and requests, and no inline code.
 */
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

/** Matches a content-hashed file name, such as `app-4F2K.js`. */
const HASHED_NAME = /^([a-z]+)-[A-Z0-9]+(\.[a-z]+)$/

const TAKES_GZIP = /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/

/** The URL prefix of a port's web UI. */
export const PAGES_PATH = '/ui/'

/** Redirects to the web UI. The location is relative, to support proxies that add a path prefix. */
export const TO_PAGES = localReply(302, { location: 'ui/' })

interface FileRequest {
  readonly method: string
  readonly headers: IncomingHttpHeaders
}

/**
 * Serves a web UI's static files with gzip, ETags and a strict Content Security Policy. Files with
 * a content hash in their name are cached as immutable.
 *
 * During a rolling upgrade, a page served by one node may request its assets from another. That
 * node then serves its own version of the file, uncached, because any version of the script works
 * with any version of the page.
 */
export class StaticPages {
  private readonly files: ReadonlyMap<string, StaticFile>
  /** The same files, keyed by name without the content hash. */
  private readonly current: ReadonlyMap<string, StaticFile>

  constructor(files: Readonly<Record<string, StaticFile>>) {
    this.files = new Map(Object.entries(files))
    this.current = new Map(
      Object.entries(files).map(([name, file]) => [name.replace(HASHED_NAME, '$1$2'), file]),
    )
  }

  /** Serves the file `name`. An empty name means index.html. */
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
