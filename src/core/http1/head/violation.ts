/**
 * All reasons for rejecting a message. `text` is the human-readable message; `meaning` documents
 * the rule and why leniency would be unsafe. Callers compare only the codes.
 */
const VIOLATIONS = {
  'head-too-large': {
    text: 'the message head is too large',
    meaning: 'The size limit was reached before the end of the headers.',
  },
  'too-many-fields': {
    text: 'the message has too many header fields',
    meaning: 'Headers and trailers are limited in number as well as in total size.',
  },
  'bare-line-feed': {
    text: 'a line ends without a carriage return',
    meaning: 'RFC 9112 §2.2 lets parsers choose how to treat a bare LF, so they may disagree.',
  },
  'control-character': {
    text: 'a line contains a control character',
    meaning:
      'RFC 9110 §5.5: CR, LF and NUL are dangerous in a header value, and other control ' +
      'characters are invalid.',
  },
  'bad-request-line': {
    text: 'the request line is malformed',
    meaning:
      'RFC 9112 §3: the line must be a method, a valid request target and a version, ' +
      'separated by single spaces.',
  },
  'bad-status-line': {
    text: 'the status line is malformed',
    meaning:
      'RFC 9112 §4: the line must be a version, a status code and an optional reason phrase, ' +
      'separated by spaces.',
  },
  'bad-version': {
    text: 'the HTTP version is neither 1.0 nor 1.1',
    meaning: 'Framing depends on the version, and only 1.0 and 1.1 use this message format.',
  },
  'bad-field-name': {
    text: 'a header field name is malformed',
    meaning: 'RFC 9112 §5.1: whitespace before the colon could hide a header from another parser.',
  },
  'folded-line': {
    text: 'a header field is folded over several lines',
    meaning: 'RFC 9112 §5.2: line folding is obsolete, and is often used for request smuggling.',
  },
  'bad-host': {
    text: 'the request does not have exactly one Host field',
    meaning: 'RFC 9112 §3.2: with two Host fields, parsers may route a request differently.',
  },
  'bad-content-length': {
    text: 'the Content-Length is malformed or repeated',
    meaning:
      'RFC 9110 §8.6: Content-Length must appear once and contain only digits. In a ' +
      'response, identical duplicates are merged.',
  },
  'bad-transfer-encoding': {
    text: 'the Transfer-Encoding is not exactly "chunked"',
    meaning:
      'RFC 9112 §6.1: Piko rejects any coding other than chunked, a repeated ' +
      'Transfer-Encoding, and Transfer-Encoding in an HTTP/1.0 request.',
  },
  'two-framings': {
    text: 'Transfer-Encoding and Content-Length exclude each other',
    meaning:
      'RFC 9112 §6.3: parsers may disagree on which header wins, allowing request smuggling.',
  },
  'connect-body': {
    text: 'a CONNECT request cannot have a body',
    meaning:
      'RFC 9110 §9.3.6: parsers could disagree on whether the bytes after the headers are a ' +
      'body or tunnel data.',
  },
  'bad-chunk': {
    text: 'a chunk of the body is malformed',
    meaning: 'RFC 9112 §7.1: a chunk must be a hex size, optional extensions, CRLF, data and CRLF.',
  },
  'chunk-line-too-long': {
    text: 'a chunk size line is too long',
    meaning: 'Chunk extensions are ignored (RFC 9112 §7.1.1), but their size must be bounded.',
  },
  'trailers-too-large': {
    text: 'the trailer section is too large',
    meaning: 'The size limit was reached before the end of the trailers.',
  },
  'too-many-informational': {
    text: 'too many interim responses precede the final one',
    meaning: 'RFC 9110 §15.2 allows any number of 1xx responses, so Piko enforces its own limit.',
  },
  'no-switch': {
    text: 'the service did not switch to the requested protocol',
    meaning:
      'RFC 8441 §5: an HTTP/2 client would interpret any 2xx response as a successful ' +
      'WebSocket upgrade.',
  },
  'unasked-switch': {
    text: 'the response switches to a protocol that was not requested',
    meaning:
      'RFC 9110 §15.2.2: a 101 response is valid only if the request had an Upgrade header. ' +
      'Otherwise, other parsers would treat the data after it as HTTP.',
  },
} as const satisfies Record<string, { text: string; meaning: string }>

export type HttpViolationCode = keyof typeof VIOLATIONS

/** An HTTP protocol violation. It is returned as a value, because remote input never throws. */
export class HttpViolation {
  readonly code: HttpViolationCode

  constructor(code: HttpViolationCode) {
    this.code = code
  }

  get message(): string {
    return VIOLATIONS[this.code].text
  }
}
