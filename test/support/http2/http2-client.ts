import { once } from 'node:events'
import { connect } from 'node:http2'
import type {
  ClientHttp2Session,
  ClientHttp2Stream,
  IncomingHttpHeaders,
  IncomingHttpStatusHeader,
  OutgoingHttpHeaders,
  SecureClientSessionOptions,
} from 'node:http2'
import { onTestFinished } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { ENDPOINT } from '../piko/endpoint.ts'

type ResponseHeaders = IncomingHttpHeaders & IncomingHttpStatusHeader

export interface Http2Response {
  readonly status: number
  readonly headers: ResponseHeaders
  readonly body: Buffer
  readonly trailers: IncomingHttpHeaders
}

/** Connects with HTTP/2; with `tls` by ALPN, else with prior knowledge. */
export async function connectHttp2(
  { port }: HostPort,
  tls?: SecureClientSessionOptions,
): Promise<ClientHttp2Session> {
  const scheme = tls === undefined ? 'http' : 'https'
  // Tests write large bodies at once, and receive large heads.
  const limits = { maxSessionMemory: 1_000, maxHeaderListPairs: 2_000 }
  const session = connect(`${scheme}://127.0.0.1:${port}`, { ...limits, ...tls })
  session.on('error', () => {})
  onTestFinished(() => session.destroy())
  await once(session, 'connect')
  return session
}

/** Opens a stream to the tests' endpoint; its body is still to be written. */
export function openStream(
  session: ClientHttp2Session,
  headers: OutgoingHttpHeaders = {},
): ClientHttp2Stream {
  const to = { ':authority': 'a.example', 'x-piko-endpoint': ENDPOINT }
  const stream = session.request({ ...to, ...headers }, { endStream: false })
  stream.on('error', () => {})
  return stream
}

/** Waits for the head of the response. */
export async function headOf(stream: ClientHttp2Stream): Promise<ResponseHeaders> {
  const [headers] = (await once(stream, 'response')) as [ResponseHeaders]
  return headers
}

/** Waits for the whole response. Rejects when the stream was reset. */
export async function responseOf(stream: ClientHttp2Stream): Promise<Http2Response> {
  let trailers: IncomingHttpHeaders = {}
  stream.once('trailers', (received: IncomingHttpHeaders) => (trailers = received))
  const closed = new Promise((resolve) => stream.once('close', resolve))
  const headers = await headOf(stream)
  const pieces: Buffer[] = []
  for await (const piece of stream) pieces.push(piece as Buffer)
  await closed
  if (stream.rstCode !== 0) throw new Error(`reset with code ${stream.rstCode}`)
  return { status: Number(headers[':status']), headers, body: Buffer.concat(pieces), trailers }
}

/** Sends a request and waits for the whole response. */
export async function sendHttp2(
  session: ClientHttp2Session,
  headers: OutgoingHttpHeaders = {},
  body?: string | Buffer,
): Promise<Http2Response> {
  const stream = openStream(session, headers)
  const response = responseOf(stream)
  stream.end(body)
  return response
}
