import { isAllInClass, TARGET_CLASS } from './characters.ts'
import { isHeader } from './headers.ts'

/** Why a request is rejected before processing. The connection is closed after the response. */
export interface RequestViolation {
  readonly status: 400 | 431
  readonly error: string
}

export const TOO_MANY_HEADERS: RequestViolation = { status: 431, error: 'too many header fields' }

/** Collects and validates the headers that determine a request's framing and host. */
export class FramingAndHostHeaders {
  host = ''
  contentLength: string | undefined
  private hostCount = 0
  private transferEncodingCount = 0
  private transferEncoding = ''

  /** The body framing. Only meaningful if `validate` returns undefined. */
  get body(): 'none' | 'length' | 'chunked' {
    if (this.transferEncodingCount > 0) return 'chunked'
    return this.contentLength === undefined || this.contentLength === '0' ? 'none' : 'length'
  }

  /** Inspects one request header. Switching on the name length skips irrelevant headers cheaply. */
  record(name: string, value: string): void {
    switch (name.length) {
      case 4:
        if (!isHeader(name, 'host')) return
        this.hostCount += 1
        this.host = value
        return
      case 14:
        if (isHeader(name, 'content-length')) this.contentLength = value
        return
      case 17:
        if (!isHeader(name, 'transfer-encoding')) return
        this.transferEncodingCount += 1
        this.transferEncoding = value
        return
      default:
    }
  }

  /** Returns an error message if the recorded headers are invalid. */
  validate(minorVersion: number): string | undefined {
    return this.framingError() ?? this.hostError(minorVersion)
  }

  /**
   * Validates Content-Length and Transfer-Encoding (RFC 9112 §6.1, §6.3). Ambiguous framing would
   * allow request smuggling.
   */
  private framingError(): string | undefined {
    if (this.transferEncodingCount === 0) {
      return this.contentLength === '' ? 'empty content-length' : undefined
    }
    if (this.transferEncodingCount > 1 || this.transferEncoding.toLowerCase() !== 'chunked') {
      return 'unsupported transfer-encoding'
    }
    return this.contentLength === undefined
      ? undefined
      : 'transfer-encoding and content-length exclude each other'
  }

  /**
   * Validates the Host header. HTTP/1.1 requires exactly one, with a host and an optional port (RFC
   * 9112 §3.2).
   */
  private hostError(minorVersion: number): string | undefined {
    if (this.hostCount > 1) return 'more than one host'
    if (this.hostCount === 0) return minorVersion === 0 ? undefined : 'missing host'
    return isHost(this.host) ? undefined : 'invalid host'
  }
}

export function isHost(host: string): boolean {
  return /^(?:\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._~!$&'()*+;=%-]+)(?::\d{0,5})?$/.test(host)
}

/** Converts an absolute-form request target to origin-form plus a host (RFC 9112 §3.2.2). */
export function toOriginForm(
  method: string,
  url: string,
  host: string,
): { target: string; host: string } | undefined {
  if (!isAllInClass(url, TARGET_CLASS)) return undefined
  if (url.startsWith('/')) return { target: url, host }
  if (url === '*') return method === 'OPTIONS' ? { target: url, host } : undefined
  const match = /^https?:\/\/([^/?#]+)([/?][^#]*)?$/i.exec(url)
  if (match === null || !isHost(match[1] as string)) return undefined
  const path = match[2] ?? '/'
  return { target: path.startsWith('/') ? path : `/${path}`, host: match[1] as string }
}
