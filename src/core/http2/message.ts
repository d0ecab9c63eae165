import {
  isAllInClass,
  isWhitespace,
  isToken,
  TARGET_CLASS,
  TEXT_CLASS,
  COLON,
} from '../http/characters.ts'
import { headerCount, headerValues, type RawHeaders, trimWhitespace } from '../http/headers.ts'
import { CONNECTION_HEADERS } from '../http/hop-by-hop.ts'

/** A request head (RFC 9113 §8.3.1). A CONNECT without `protocol` has no scheme or path. */
export interface RequestHead {
  readonly method: string
  readonly scheme?: string | undefined
  readonly authority?: string | undefined
  readonly path?: string | undefined
  /** The protocol of an extended CONNECT (RFC 8441 §4). */
  readonly protocol?: string | undefined
  /** The regular headers, in order. Duplicates are not merged, not even for `cookie`. */
  readonly headers: Readonly<RawHeaders>
}

/** A final or 1xx response head (§8.3.2). */
export interface ResponseHead {
  readonly status: number
  readonly headers: Readonly<RawHeaders>
}

/** Describes why a message is malformed (§8.1.1). */
export class MalformedMessage {
  /**
   * The violated rule. It is one of a few fixed strings, so it is safe to use as a metric label.
   */
  readonly rule: string
  /** The offending header's name, unless `rule` already includes it. Supplied by the peer. */
  readonly name: string | undefined

  constructor(rule: string, name?: string) {
    this.rule = rule
    this.name = name
  }

  /** The rule followed by the header name, sanitized to printable ASCII. */
  get text(): string {
    if (this.name === undefined) return this.rule
    return `${this.rule}: ${this.name.slice(0, LOGGED_NAME_LENGTH_MAX).replaceAll(/[^ -~]/g, '?')}`
  }
}

const LOGGED_NAME_LENGTH_MAX = 64

const REQUEST_PSEUDO_HEADERS = [':method', ':scheme', ':authority', ':path', ':protocol']
const RESPONSE_PSEUDO_HEADERS = [':status']

const UPPER_CASE = /[A-Z]/
const SCHEME = /^[a-z][a-z\d+.-]*$/i
const WEB_SCHEME = /^https?$/i
const STATUS = /^[1-9]\d\d$/
/** Matches a Content-Length value. Up to 15 digits always fit in a safe integer. */
const CONTENT_LENGTH_PATTERN = /^\d{1,15}$/

export function parseRequest(
  headerList: RawHeaders,
  allowsExtendedConnect: boolean,
): RequestHead | MalformedMessage {
  const splitHeaders = splitHeaderList(headerList, REQUEST_PSEUDO_HEADERS)
  if (splitHeaders instanceof MalformedMessage) return splitHeaders
  const [method = '', scheme, authority, path, protocol] = splitHeaders.pseudoValues
  const head = { method, scheme, authority, path, protocol, headers: splitHeaders.headers }
  if (!isToken(method)) return new MalformedMessage('invalid :method')
  if (protocol !== undefined && !(allowsExtendedConnect && method === 'CONNECT')) {
    return new MalformedMessage('unexpected :protocol')
  }
  const rule = validateTarget(head) ?? validateAuthority(head)
  return rule === undefined ? head : new MalformedMessage(rule)
}

export function parseResponse(headerList: RawHeaders): ResponseHead | MalformedMessage {
  const splitHeaders = splitHeaderList(headerList, RESPONSE_PSEUDO_HEADERS)
  if (splitHeaders instanceof MalformedMessage) return splitHeaders
  const [status = ''] = splitHeaders.pseudoValues
  // HTTP/2 has no upgrades (§8.6).
  if (!STATUS.test(status) || status === '101') return new MalformedMessage('invalid :status')
  return { status: Number(status), headers: splitHeaders.headers }
}

export function parseTrailerList(headerList: RawHeaders): RawHeaders | MalformedMessage {
  const splitHeaders = splitHeaderList(headerList, [])
  return splitHeaders instanceof MalformedMessage ? splitHeaders : splitHeaders.headers
}

/** Parses the Content-Length header. Returns undefined if there is none. */
export function parseContentLength(
  headers: Readonly<RawHeaders>,
): number | undefined | MalformedMessage {
  const [value, duplicate] = headerValues(headers, 'content-length')
  if (value === undefined) return undefined
  const isValid = duplicate === undefined && CONTENT_LENGTH_PATTERN.test(value)
  return isValid ? Number(value) : new MalformedMessage('invalid content-length')
}

/** Builds the header list for an outgoing request, starting with the pseudo-headers. */
export function toRequestHeaderList(head: RequestHead): RawHeaders {
  const headerList = [':method', head.method]
  if (head.scheme !== undefined) headerList.push(':scheme', head.scheme)
  if (head.authority !== undefined) headerList.push(':authority', head.authority)
  if (head.path !== undefined) headerList.push(':path', head.path)
  if (head.protocol !== undefined) headerList.push(':protocol', head.protocol)
  return appendHeaders(headerList, head.headers)
}

/**
 * Appends headers to `headerList` in HTTP/2 form: lowercased, without connection-specific ones
 * (§8.2).
 */
export function appendHeaders(headerList: RawHeaders, headers: Readonly<RawHeaders>): RawHeaders {
  for (let i = 0; i < headers.length; i += 2) {
    const name = (headers[i] as string).toLowerCase()
    const value = headers[i + 1] as string
    if (!isConnectionSpecific(name, value)) headerList.push(name, value)
  }
  return headerList
}

/**
 * Validates a header list and splits it into pseudo-header values (in the order of `pseudoNames`)
 * and regular headers.
 *
 * §8.2.1 forbids leading and trailing whitespace in a value, but Go sends it. HTTP/1.1 does not
 * treat it as part of the value (RFC 9110 §5.5), so it is trimmed here to give the message the same
 * meaning in both protocols.
 */
function splitHeaderList(
  headerList: RawHeaders,
  pseudoNames: readonly string[],
): { pseudoValues: (string | undefined)[]; headers: RawHeaders } | MalformedMessage {
  const pseudoValues: (string | undefined)[] = pseudoNames.map(() => undefined)
  const headers: RawHeaders = []
  for (let i = 0; i < headerList.length; i += 2) {
    const name = headerList[i] as string
    const value = headerList[i + 1] as string
    if (!isAllInClass(value, TEXT_CLASS)) return new MalformedMessage('invalid field value', name)
    if (name.charCodeAt(0) === COLON) {
      const index = pseudoNames.indexOf(name)
      if (index === -1) return new MalformedMessage('unknown pseudo-field', name)
      if (headers.length > 0) return new MalformedMessage(`${name} behind a regular field`)
      if (pseudoValues[index] !== undefined) return new MalformedMessage(`more than one ${name}`)
      if (hasOuterWhitespace(value)) return new MalformedMessage('invalid field value', name)
      pseudoValues[index] = value
    } else {
      if (!isToken(name) || UPPER_CASE.test(name))
        return new MalformedMessage('invalid field name', name)
      const trimmedValue = hasOuterWhitespace(value) ? trimWhitespace(value) : value
      if (isConnectionSpecific(name, trimmedValue))
        return new MalformedMessage(`${name} is not allowed in HTTP/2`)
      headers.push(name, trimmedValue)
    }
  }
  return { pseudoValues, headers }
}

/** Validates the pseudo-headers that make up the request target (RFC 9113 §8.3.1, §8.5). */
function validateTarget(head: RequestHead): string | undefined {
  const { method, scheme, path, protocol } = head
  if (method === 'CONNECT' && protocol === undefined) {
    const isValid = scheme === undefined && path === undefined && head.authority !== undefined
    return isValid ? undefined : 'CONNECT takes :authority only'
  }
  if (protocol !== undefined && !isToken(protocol)) return 'invalid :protocol'
  if (scheme === undefined || !SCHEME.test(scheme)) return 'invalid :scheme'
  if (path === undefined || !isAllInClass(path, TARGET_CLASS)) return 'invalid :path'
  const isOriginForm = path.startsWith('/') || (path === '*' && method === 'OPTIONS')
  return isOriginForm || !WEB_SCHEME.test(scheme) ? undefined : 'invalid :path'
}

/**
 * Validates the syntax of `:authority`. The caller checks that it is a valid host and matches the
 * Host header, because the caller can respond with a 400.
 */
function validateAuthority({ authority, headers }: RequestHead): string | undefined {
  if (headerCount(headers, 'host') > 1) return 'more than one host'
  if (authority === undefined) return undefined
  return authority !== '' && isAllInClass(authority, TARGET_CLASS)
    ? undefined
    : 'invalid :authority'
}

function hasOuterWhitespace(text: string): boolean {
  return (
    text !== '' &&
    (isWhitespace(text.charCodeAt(0)) || isWhitespace(text.charCodeAt(text.length - 1)))
  )
}

/** Whether a header is connection-specific, and so forbidden in HTTP/2 (RFC 9113 §8.2.2). */
function isConnectionSpecific(name: string, value: string): boolean {
  return name === 'te' ? value.toLowerCase() !== 'trailers' : CONNECTION_HEADERS.has(name)
}
