import { ENDPOINT } from '../piko/endpoint.ts'

/** The headers that select the test endpoint. */
export const TO = `Host: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n`

/** A message after which the node must not process any more bytes of the client's connection. */
export interface LastMessage {
  readonly name: string
  readonly bytes: string
  /** The status of the only response. */
  readonly status: number
}

const MANY_FIELDS = Array.from({ length: 1_001 }, (_, i) => `X-${i}: ${i}\r\n`).join('')
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: websocket\r\n'
const KEY = 'Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n'
const TCP_ROUTE = `/_piko/v1/tcp/${ENDPOINT}`

const get = (fields: string, target = '/refused') => `GET ${target} HTTP/1.1\r\n${fields}\r\n`
const post = (fields: string, body: string) => `POST /refused HTTP/1.1\r\n${TO}${fields}\r\n${body}`
const chunked = (body: string) => post('Transfer-Encoding: chunked\r\n', body)

/** Requests that a parser cannot read, or that two parsers could read differently. */
const MALFORMED: readonly (readonly [name: string, bytes: string])[] = [
  ['two Host headers', get(`${TO}Host: b.example\r\n`)],
  ['the same Host twice', get(`${TO}Host: a.example\r\n`)],
  ['an invalid Host', get('Host: my-endpoint.a,b\r\n')],
  ['no Host', get(`x-piko-endpoint: ${ENDPOINT}\r\n`)],
  ['an empty Content-Length', get(`${TO}Content-Length:\r\n`)],
  ['gzip before chunked', post('Transfer-Encoding: gzip, chunked\r\n', '0\r\n\r\n')],
  ['identity before chunked', post('Transfer-Encoding: identity, chunked\r\n', '0\r\n\r\n')],
  [
    'two Transfer-Encodings',
    post('Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n', '0\r\n\r\n'),
  ],
  [
    'Content-Length with Transfer-Encoding',
    post('Content-Length: 5\r\nTransfer-Encoding: chunked\r\n', '0\r\n\r\n'),
  ],
  ['GET *', get(TO, '*')],
  ['an unsupported scheme', get(TO, 'ftp://a.example/')],
  ['a header without a colon', get(`${TO}X\r\n`)],
  ['a bare line feed', get(`${TO}X: y\nZ: z\r\n`)],
  ['non-HTTP bytes', '\x16\x03\x01\x02\x00\r\n\r\n'],
  ['a malformed chunk', chunked('2\r\nhi\r\nx\r\n')],
  ['a chunk longer than its declared size', chunked('2\r\nhi!\r\n')],
  ['a malformed upgrade', get(`Host: a,b\r\n${UPGRADE}`)],
  ['CONNECT', 'CONNECT a.example:443 HTTP/1.1\r\nHost: a.example:443\r\n\r\n'],
]

/** A request for each rule by which every port refuses requests. */
export const REFUSED_ANYWHERE: readonly LastMessage[] = [
  ...MALFORMED.map(([name, bytes]) => ({ name, bytes, status: 400 })),
  { name: 'too many headers', bytes: get(`${TO}${MANY_FIELDS}`), status: 431 },
  { name: 'an oversized header', bytes: get(`${TO}X: ${'x'.repeat(70_000)}\r\n`), status: 431 },
  {
    name: 'an oversized chunk extension',
    bytes: chunked(`2;${'x'.repeat(20_000)}\r\nhi\r\n`),
    status: 413,
  },
  { name: 'an unknown Expect value', bytes: get(`${TO}Expect: 200-maybe\r\n`), status: 417 },
]

/** Requests in which the proxy port finds no route. */
const UNROUTABLE: typeof MALFORMED = [
  ['no endpoint', get('Host: localhost\r\n')],
  ['a malformed TCP endpoint', get(TO, '/_piko/v1/tcp/%zz')],
  ['a malformed TCP endpoint in a handshake', get(`${TO}${UPGRADE}${KEY}`, '/_piko/v1/tcp/%zz')],
  [
    'a TCP endpoint with control characters',
    get(`${TO}${UPGRADE}${KEY}Sec-WebSocket-Version: 13\r\n`, '/_piko/v1/tcp/a%01b'),
  ],
  ['a TCP handshake without a key', get(`${TO}${UPGRADE}Sec-WebSocket-Version: 13\r\n`, TCP_ROUTE)],
]

/** A request for each rule by which the proxy port refuses requests. None reaches a service. */
export const REFUSED_MESSAGES: readonly LastMessage[] = [
  ...REFUSED_ANYWHERE,
  ...UNROUTABLE.map(([name, bytes]) => ({ name, bytes, status: 400 })),
  { name: 'a plain request on the TCP route', bytes: get(TO, TCP_ROUTE), status: 426 },
  {
    name: 'a TCP handshake with an unsupported WebSocket version',
    bytes: get(`${TO}${UPGRADE}${KEY}Sec-WebSocket-Version: 12\r\n`, TCP_ROUTE),
    status: 426,
  },
  {
    name: 'a TCP connection to an unknown endpoint',
    bytes: get(`${TO}${UPGRADE}${KEY}Sec-WebSocket-Version: 13\r\n`, '/_piko/v1/tcp/nowhere'),
    status: 502,
  },
  {
    name: 'an upgrade to an unknown endpoint',
    bytes: get(`Host: nowhere.example\r\n${UPGRADE}`),
    status: 502,
  },
]

/** The rejected requests, and other messages after which the node closes the connection. */
export const LAST_MESSAGES: readonly LastMessage[] = [
  ...REFUSED_MESSAGES,
  {
    name: 'an upgrade with Connection: close that the service rejects',
    bytes: get(`${TO}${UPGRADE}Connection: close\r\n`),
    status: 403,
  },
  {
    name: 'a body withheld because no 100 Continue was sent',
    bytes: post('Expect: 100-continue\r\nContent-Length: 5\r\n', ''),
    status: 401,
  },
  {
    name: 'a body sent without waiting for 100 Continue',
    bytes: post('Expect: 100-continue\r\nContent-Length: 5\r\n', 'hello'),
    status: 401,
  },
  { name: 'Connection: close', bytes: get(`${TO}Connection: close\r\n`), status: 200 },
  { name: 'HTTP/1.0', bytes: `GET /refused HTTP/1.0\r\n${TO}\r\n`, status: 200 },
]
