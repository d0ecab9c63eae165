import { request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import type { ConnectionOptions } from 'node:tls'
import type { ClientRequest, IncomingMessage, RequestOptions } from 'node:http'
import type { HostPort } from '#std/host-port.ts'
import { ENDPOINT } from '../piko/piko.ts'

export interface ErrorResponse {
  readonly status: number
  readonly headers: IncomingMessage['headers']
  readonly trailers: IncomingMessage['trailers']
  readonly body: Buffer
}

/** The options of `node:http`; with `tls` the request is sent over TLS. */
export type TestRequestOptions = RequestOptions & { readonly tls?: ConnectionOptions | undefined }

/** Opens a request for the tests' endpoint on a new connection. The caller sends the body. */
export function openRequest(
  { port }: HostPort,
  { headers, tls, ...options }: TestRequestOptions = {},
): ClientRequest {
  return (tls === undefined ? httpRequest : httpsRequest)({
    ...tls,
    host: '127.0.0.1',
    port,
    agent: false,
    ...options,
    headers: { 'x-piko-endpoint': ENDPOINT, ...(headers as Record<string, string>) },
  })
}

/** Resolves with the head of the response. Rejects when the connection fails before it. */
export async function responseTo(request: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request.on('response', resolve)
    request.on('error', reject)
  })
}

/** Reads the complete body. Rejects when it is truncated. */
export async function bodyOf(message: IncomingMessage): Promise<Buffer> {
  const pieces: Buffer[] = []
  for await (const piece of message) pieces.push(piece as Buffer)
  return Buffer.concat(pieces)
}

/** Sends a request and reads the complete response. */
export async function send(
  to: HostPort,
  options: TestRequestOptions = {},
  body?: Uint8Array | string,
): Promise<ErrorResponse> {
  const request = openRequest(to, options)
  const answered = responseTo(request)
  request.end(body)
  const response = await answered
  const received = await bodyOf(response)
  const { statusCode = 0, headers, trailers } = response
  return { status: statusCode, headers, trailers, body: received }
}
