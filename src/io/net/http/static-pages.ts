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
const CONTENT_SECURITY_POLICY = [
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

const SECURITY_HEADERS = {
  'content-security-policy': CONTENT_SECURITY_POLICY,
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
} as const

const CACHE_IMMUTABLE = 'public, max-age=31536000, immutable'

/** Matches a content-hashed file name, such as `app-4F2K.js`. */
const HASHED_NAME = /^([a-z]+)-[A-Z0-9]+(\.[a-z]+)$/

const ACCEPTS_GZIP = /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/

/** The URL prefix of a port's web UI. */
export const PAGES_PATH = '/ui/'

/** Redirects to the web UI. The location is relative, to support proxies that add a path prefix. */
export const REDIRECT_TO_UI = localReply(302, { location: 'ui/' })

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
  private readonly filesByUnhashedName: ReadonlyMap<string, StaticFile>

  constructor(files: Readonly<Record<string, StaticFile>>) {
    this.files = new Map(Object.entries(files))
    this.filesByUnhashedName = new Map(
      Object.entries(files).map(([name, file]) => [name.replace(HASHED_NAME, '$1$2'), file]),
    )
  }

  /** Serves the file `name`. An empty name means index.html. */
  respond({ method, headers }: FileRequest, name: string): LocalReply {
    if (method !== 'GET' && method !== 'HEAD') {
      return { ...requestError(405, 'this path has GET only'), headers: { Allow: 'GET, HEAD' } }
    }
    if (this.files.size === 0) return requestError(404, 'the pages are not built: npm run build')
    const exactMatch = this.files.get(name === '' ? 'index.html' : name)
    const file = exactMatch ?? this.filesByUnhashedName.get(name.replace(HASHED_NAME, '$1$2'))
    if (file === undefined) return requestError(404, `no file ${name.slice(0, 100)}`)
    const isImmutable = exactMatch !== undefined && HASHED_NAME.test(name)
    return fileReply(file, headers, isImmutable ? CACHE_IMMUTABLE : 'no-cache')
  }
}

function fileReply(
  file: StaticFile,
  headers: IncomingHttpHeaders,
  cacheControl: string,
): LocalReply {
  const etag = `"${file.hash}"`
  const responseHeaders = {
    ...SECURITY_HEADERS,
    etag,
    'cache-control': cacheControl,
    vary: 'accept-encoding',
  }
  if (headers['if-none-match']?.includes(etag) === true) return localReply(304, responseHeaders)
  const contentHeaders = { ...responseHeaders, 'content-type': file.contentType }
  const gzipBody = Buffer.from(file.gzip, 'base64')
  return ACCEPTS_GZIP.test(headers['accept-encoding'] ?? '')
    ? localReply(200, { ...contentHeaders, 'content-encoding': 'gzip' }, gzipBody)
    : localReply(200, contentHeaders, gunzipSync(gzipBody))
}
