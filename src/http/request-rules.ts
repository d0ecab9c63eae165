import { isField } from './fields.ts'
import type { Fields } from './fields.ts'

/** Why a request is refused before it is processed. Its connection closes after the response. */
export interface RequestViolation {
  readonly status: 400 | 431
  readonly error: string
}

export const TOO_MANY_FIELDS: RequestViolation = { status: 431, error: 'too many header fields' }

/**
 * Checks rules for requests that node:http does not check, for ports without rules of their own.
 */
export function requestViolation(
  fields: Readonly<Fields>,
  minorVersion: number,
  fieldsMax: number,
): RequestViolation | undefined {
  if (fields.length > 2 * fieldsMax) return TOO_MANY_FIELDS
  const found = new DecidingFields()
  for (let i = 0; i < fields.length; i += 2)
    found.note(fields[i] as string, fields[i + 1] as string)
  const error = found.error(minorVersion)
  return error === undefined ? undefined : { status: 400, error }
}

/** The fields that determine a request's framing and host, as received. */
export class DecidingFields {
  host = ''
  contentLength: string | undefined
  private hosts = 0
  private transferEncodings = 0
  private transferEncoding = ''

  /** The framing of the body. Valid only if `error` returns undefined. */
  get body(): 'none' | 'length' | 'chunked' {
    if (this.transferEncodings > 0) return 'chunked'
    return this.contentLength === undefined || this.contentLength === '0' ? 'none' : 'length'
  }

  /** Compares the length first, which excludes nearly every field. */
  note(name: string, value: string): void {
    switch (name.length) {
      case 4:
        if (!isField(name, 'host')) return
        this.hosts += 1
        this.host = value
        return
      case 14:
        if (isField(name, 'content-length')) this.contentLength = value
        return
      case 17:
        if (!isField(name, 'transfer-encoding')) return
        this.transferEncodings += 1
        this.transferEncoding = value
        return
      default:
    }
  }

  /** The rule that the fields violate. */
  error(minorVersion: number): string | undefined {
    return this.framingError() ?? this.hostError(minorVersion)
  }

  /**
   * RFC 9112 §6.1, §6.3. Parsers that disagree about the end of a body make request smuggling
   * possible.
   */
  private framingError(): string | undefined {
    if (this.transferEncodings === 0) {
      return this.contentLength === '' ? 'empty content-length' : undefined
    }
    if (this.transferEncodings > 1 || this.transferEncoding.toLowerCase() !== 'chunked') {
      return 'unsupported transfer-encoding'
    }
    return this.contentLength === undefined
      ? undefined
      : 'transfer-encoding and content-length exclude each other'
  }

  /** RFC 9112 §3.2: exactly one Host in HTTP/1.1, which consists of a host and an optional port. */
  private hostError(minorVersion: number): string | undefined {
    if (this.hosts > 1) return 'more than one host'
    if (this.hosts === 0) return minorVersion === 0 ? undefined : 'missing host'
    return isHost(this.host) ? undefined : 'invalid host'
  }
}

export function isHost(host: string): boolean {
  return /^(?:\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._~!$&'()*+;=%-]+)(?::\d{0,5})?$/.test(host)
}
