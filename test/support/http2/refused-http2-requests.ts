import { ENDPOINT } from '../piko/endpoint.ts'
import { frames } from './http2-frames.ts'
import type { Http2Field } from './http2-frames.ts'

/** A request that is malformed, or that could be read as more than one in HTTP/1.1. */
export interface Http2Attempt {
  readonly name: string
  /** All frames of its stream. */
  readonly frames: (streamId: number, path: string) => readonly Uint8Array[]
  /** A status, or the error code that the stream is reset with (RFC 9113 §7). */
  readonly outcome: string
  /** Whether a service gets a request for the path. */
  readonly reachesService: 'always' | 'never' | 'perhaps'
}

type Head = readonly [name: string, fields: readonly Http2Field[]]

const METHOD: Http2Field = [':method', 'POST']
const SCHEME: Http2Field = [':scheme', 'http']
/** `withPath` writes the path of the request in its place. */
const PATH: Http2Field = [':path', '/path']
const AUTHORITY: Http2Field = [':authority', 'a.example']
const TO: Http2Field = ['x-piko-endpoint', ENDPOINT]

/** A smuggled request, which a service would execute if these bytes reached it unframed. */
const INSIDE = 'GET /inside HTTP/1.1\r\nHost: a.example\r\n\r\n'
const PROTOCOL_ERROR = 'reset 1'

const post = (...more: readonly Http2Field[]) => [METHOD, SCHEME, PATH, AUTHORITY, TO, ...more]
const to = (path: string) => [METHOD, SCHEME, [':path', path], AUTHORITY, TO] as const
const at = (authority: string) => [METHOD, SCHEME, PATH, [':authority', authority], TO] as const

/** Headers that get a 400, followed by a stream reset. */
const MALFORMED: readonly Head[] = [
  [
    'Content-Length with Transfer-Encoding',
    post(['content-length', '5'], ['transfer-encoding', 'chunked']),
  ],
  ['two Content-Lengths', post(['content-length', '0'], ['content-length', '5'])],
  ['a non-numeric Content-Length', post(['content-length', '+5'])],
  ['TE: chunked', post(['te', 'chunked'])],
  ['a space in :path', to('/path HTTP/1.1')],
  ['a request in :path', to(`/ HTTP/1.1\r\nHost: a\r\n\r\n${INSIDE}`)],
  ['an empty :path', to('')],
  ['a :path without a slash', to('path')],
  ['a request in :method', [[':method', INSIDE], SCHEME, PATH, AUTHORITY, TO]],
  ['a request in :authority', at(`a\r\n\r\n${INSIDE}`)],
  ['two :path', [METHOD, SCHEME, PATH, PATH, AUTHORITY, TO]],
  ['two :method', [METHOD, METHOD, SCHEME, PATH, AUTHORITY, TO]],
  ['two :authority', [METHOD, SCHEME, PATH, AUTHORITY, [':authority', 'b.example'], TO]],
  ['no :method', [SCHEME, PATH, AUTHORITY, TO]],
  ['no :scheme', [METHOD, PATH, AUTHORITY, TO]],
  ['no :path', [METHOD, SCHEME, AUTHORITY, TO]],
  ['two Host headers', [METHOD, SCHEME, PATH, TO, ['host', 'a.example'], ['host', 'b.example']]],
  ['a pseudo-header after a regular header', [METHOD, SCHEME, TO, PATH, AUTHORITY]],
  ['an unknown pseudo-header', [METHOD, SCHEME, PATH, AUTHORITY, [':x', 'y'], TO]],
  ['an upper-case name', post(['X-Upper', 'a'])],
  ['Connection', post(['connection', 'close'])],
  ['Keep-Alive', post(['keep-alive', 'timeout=5'])],
  ['Proxy-Connection', post(['proxy-connection', 'close'])],
  ['Transfer-Encoding', post(['transfer-encoding', 'chunked'])],
  ['Upgrade', post(['upgrade', 'websocket'])],
  ['CR LF in a value', post(['x', `y\r\n\r\n${INSIDE}`])],
  ['LF in a value', post(['x', `y\n\n${INSIDE}`])],
  ['NUL in a value', post(['x', 'y\0z'])],
  ['CR LF in a name', post([`x: y\r\n\r\n${INSIDE.toLowerCase()}`, 'z'])],
  ['a colon in a name', post(['host: b.example\r\nx', 'y'])],
  ['a space-padded Content-Length without a body', post(['content-length', ' 5'])],
  ['TE: chunked with a leading space', post(['te', ' chunked'])],
]

/** Headers that are served with their whitespace trimmed. */
const TRIMMED: readonly Head[] = [
  ['whitespace before a value', post(['if-match', ' "a"'])],
  ['whitespace after a value', post(['if-match', '"a"\t'])],
]

/** Heads that get a 400. */
const REFUSED: readonly Head[] = [
  ['an unsupported scheme', [METHOD, [':scheme', 'ftp'], PATH, AUTHORITY, TO]],
  ['CONNECT', [[':method', 'CONNECT'], AUTHORITY, TO]],
  ['a Host that differs from :authority', post(['host', 'b.example'])],
  ['userinfo in :authority', at('u@a.example')],
  ['neither :authority nor Host', [METHOD, SCHEME, PATH, TO]],
]

type Body = Omit<Http2Attempt, 'frames'> & {
  readonly head?: readonly Http2Field[]
  readonly body: string
  readonly trailers?: readonly Http2Field[]
}

const TOO_LONG: Body = {
  name: 'a request smuggled beyond Content-Length',
  head: [['content-length', '2']],
  body: `hi${INSIDE}`,
  outcome: PROTOCOL_ERROR,
  reachesService: 'perhaps',
}

/** Bodies with their heads and trailers. */
const BODIES: readonly Body[] = [
  TOO_LONG,
  {
    name: 'a body shorter than its Content-Length',
    head: [['content-length', '99']],
    body: INSIDE,
    outcome: PROTOCOL_ERROR,
    reachesService: 'perhaps',
  },
  {
    name: 'a body that looks like the last chunk',
    body: `0\r\n\r\n${INSIDE}`,
    outcome: '200',
    reachesService: 'always',
  },
  {
    name: 'CR LF in a trailer',
    body: 'hi',
    trailers: [['x', `y\r\n\r\n${INSIDE}`]],
    outcome: PROTOCOL_ERROR,
    reachesService: 'perhaps',
  },
  {
    name: 'Transfer-Encoding in the trailers',
    body: 'hi',
    trailers: [['transfer-encoding', 'chunked']],
    outcome: PROTOCOL_ERROR,
    reachesService: 'perhaps',
  },
  {
    name: 'a pseudo-header in the trailers',
    body: 'hi',
    trailers: [PATH],
    outcome: PROTOCOL_ERROR,
    reachesService: 'perhaps',
  },
]

export const HTTP2_ATTEMPTS: readonly Http2Attempt[] = [
  ...attempts(MALFORMED, { outcome: '400', reachesService: 'never' }),
  ...attempts(REFUSED, { outcome: '400', reachesService: 'never' }),
  ...attempts(TRIMMED, { outcome: '200', reachesService: 'always' }),
  ...BODIES.map(({ name, head = [], body, trailers, outcome, reachesService }) => ({
    name,
    outcome,
    reachesService,
    frames: (id: number, path: string) => [
      frames.head(id, withPath(post(...head), path)),
      frames.data(id, body, { end: trailers === undefined }),
      ...(trailers === undefined ? [] : [frames.head(id, trailers, { end: true })]),
    ],
  })),
]

function attempts(
  heads: readonly Head[],
  outcome: Pick<Http2Attempt, 'outcome' | 'reachesService'>,
): Http2Attempt[] {
  return heads.map(([name, fields]) => {
    return {
      name,
      ...outcome,
      frames: (id, path) => [frames.head(id, withPath(fields, path), { end: true })],
    }
  })
}

function withPath(fields: readonly Http2Field[], path: string): readonly Http2Field[] {
  return fields.map(([name, value]) => [name, value.replace('/path', path)])
}

/** Returns the headers of a valid request. */
export function http2Head(method: string, path: string): readonly Http2Field[] {
  return [[':method', method], SCHEME, [':path', path], AUTHORITY, TO]
}
