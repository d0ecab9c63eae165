import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { openingOf, repeatedField } from '../../../support/http2/http2-floods.ts'
import { FrameType } from '../../../support/http2/http2-frames.ts'
import { basic } from '../client.ts'
import { BUFFERED_MAX_BYTES, ROTATION_REQUESTS, USER } from '../layout.ts'
import type { Attacker } from '../attacker.ts'
import type { Row } from '../rows.ts'
import { hasFrame, hasStatus, startRawClients } from '../raw-clients.ts'
import { handshake } from './tunnel-floods.ts'

/** Makes the agent use HTTP/2, so that unrelated clients share a connection to the service. */
const BY_HTTP2 = { te: 'trailers' }

const WINDOW_BYTES = 256 * 1024
const MESSAGES = 100_000

const cancelledDownloads: Omit<Row, 'name'> = {
  minMs: 4_000,
  minCounts: { cancellations: 12 },
  begin: (attacker) => attacker.repeat({}, async () => cancelDownloads(attacker)),
}

const oneByteChunks: Omit<Row, 'name'> = {
  minMs: 4_000,
  minCounts: { uploads: 12, 'uploaded bytes': 1_000 },
  begin: async (attacker) =>
    startRawClients(attacker, {
      count: 12,
      opening: 'POST /sink HTTP/1.1\r\nHost: http1.b\r\nTransfer-Encoding: chunked\r\n\r\n',
      chunk: Buffer.from('1\r\nx\r\n'.repeat(50_000)),
    }),
}

const largeCookie: Omit<Row, 'name'> = {
  endpoint: 'nginx',
  minCounts: { refusals: 1 },
  begin: (attacker) =>
    attacker.repeat({ pauseMs: 500 }, async () => {
      const headers = { cookie: `c=${'Zq7X'.repeat(5_000)}` }
      const { statusCode = 0 } = (await attacker.client.open('/', { headers })).resume()
      if ([400, 431, 502].includes(statusCode)) attacker.count('refusals')
    }),
}

const unreadUpload: Omit<Row, 'name'> = {
  minCounts: { 'unread uploads': 1 },
  begin: (attacker) =>
    attacker.repeat({}, async () => attacker.client.open('/unread', { body: Buffer.alloc(20e6) })),
}

/** Three connections with 50 heads per second each, below every limit of frames. */
function repeatedHeader(value: string): Omit<Row, 'name'> {
  const heads = repeatedField('go', ['cdn-loop', value], 15)
  const clients = { count: 3, opening: openingOf(heads), chunk: heads.next, pauseMs: 15 }
  return {
    minCounts: { answers: 3, chunks: 100 },
    begin: async (attacker) =>
      startRawClients(attacker, { ...clients, isAnswer: hasFrame(FrameType.headers) }),
  }
}

/** Heads of HTTP/1.1 with a list of 60,000 commas, as fast as they are read. */
function commasIn(name: string): Omit<Row, 'name'> {
  const head = `GET / HTTP/1.1\r\nHost: go.b\r\n${name}: ${','.repeat(60_000)}\r\n\r\n`
  const clients = { count: 16, opening: '', chunk: Buffer.from(head) }
  // A 5xx would come from the trusted proxy.
  const isAnswer = (received: Buffer) => hasStatus('2')(received) || hasStatus('4')(received)
  return {
    minCounts: { answers: 1, chunks: 16 },
    begin: async (attacker) => startRawClients(attacker, { ...clients, isAnswer }),
  }
}

/** Valid requests that are expensive, or that a service handles badly. Most can be accidental. */
export const EXPENSIVE_REQUESTS: readonly Row[] = [
  { name: 'cancelled-downloads', ...cancelledDownloads, endpoint: 'http1' },
  { name: 'cancelled-downloads-http2', ...cancelledDownloads, headers: BY_HTTP2 },
  { name: 'one-byte-chunks', ...oneByteChunks, endpoint: 'http1' },
  { name: 'large-cookie', ...largeCookie },
  { name: 'large-cookie-http2', ...largeCookie, headers: BY_HTTP2 },
  { name: 'unread-upload', ...unreadUpload },
  { name: 'unread-upload-http2', ...unreadUpload, headers: BY_HTTP2 },
  {
    name: 'rotating-connections',
    endpoint: 'rotating',
    minCounts: { rotations: 2 },
    begin: (attacker) => {
      const body = Buffer.alloc(200_000)
      attacker.repeat({ atOnce: 6 }, async () => {
        const response = await attacker.client.exchange({ body }).catch(attacker.fail)
        if (response?.headers['x-requests'] === `${ROTATION_REQUESTS}`) attacker.count('rotations')
      })
    },
  },
  { name: 'hpack-commas', ...repeatedHeader(','.repeat(4_000)) },
  { name: 'hpack-letters', ...repeatedHeader('a'.repeat(4_000)) },
  { name: 'connection-commas', ...commasIn('Connection') },
  { name: 'trusted-proxy', ...commasIn('CDN-Loop'), entryPort: 'trusted' },
  { name: 'trusted-proxy-http2', ...commasIn('CDN-Loop'), entryPort: 'trustedHttp2' },
  { name: 'paused-grpc-stream', minCounts: { 'paused streams': 1 }, begin: pauseStream },
  {
    name: 'unresolved-names',
    endpoint: 'listed',
    minCounts: { connections: 6, 'unanswered names': 1 },
    begin: async (attacker) => {
      const target = () => `x-piko-target: n${randomUUID()}.test:${attacker.config.ports.plain}\r\n`
      const opening = () => handshake('/_piko/v1/tcp/network', target())
      await startRawClients(attacker, { count: 6, opening })
    },
  },
  {
    name: 'wrong-passwords',
    endpoint: 'guarded',
    minCounts: { guesses: 100, refusals: 1 },
    begin: (attacker) =>
      attacker.repeat({ atOnce: 100 }, async () => {
        attacker.count('guesses')
        const headers = basic(USER.name, randomUUID())
        const { statusCode } = (await attacker.client.open('/', { headers })).resume()
        if (statusCode === 401) attacker.count('refusals')
      }),
  },
  {
    name: 'unread-responses',
    minMs: 4_000,
    minCounts: { responses: BUFFERED_MAX_BYTES / WINDOW_BYTES },
    begin: (attacker) => {
      const session = attacker.http2({ initialWindowSize: 0 })
      for (let i = 0; i < 200; i++) {
        const stream = session.request({ ':path': '/pieces?size=65536&count=16' })
        stream.on('error', () => {}).on('response', () => attacker.count('responses'))
      }
    },
  },
]

/** Twelve downloads of 3 bytes at a time, which are cancelled together. */
async function cancelDownloads(attacker: Attacker): Promise<void> {
  const open = async () => attacker.client.open('/pieces?size=3&count=1000000')
  const responses = await Promise.all(Array.from({ length: 12 }, open))
  for (const response of responses) response.on('error', () => {}).resume()
  await attacker.ticker.after(1_200)
  for (const response of responses) {
    if (response.statusCode === 200) attacker.count('cancellations')
    response.destroy()
  }
}

/** A call with messages of 8 bytes, of which the client reads none until the time is up. */
async function pauseStream(attacker: Attacker): Promise<void> {
  const path = `/pieces?size=8&count=${MESSAGES}`
  const grpc = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', ...BY_HTTP2 }
  const stream = attacker.http2().request(grpc).end()
  await once(
    stream.on('error', () => {}),
    'response',
  )
  attacker.count('paused streams')
  attacker.atEnd(async () => {
    const { length } = Buffer.concat(await stream.toArray())
    if (length !== 8 * MESSAGES) throw new Error(`${length / 8} of ${MESSAGES} messages`)
  })
}
