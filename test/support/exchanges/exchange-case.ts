import { constants } from 'node:http2'
import { expect, onTestFinished } from 'vitest'
import { HttpService, type ServiceListener } from '../http/http-service.ts'
import type { Wire } from '../http/wire.ts'
import type { ClientExchange } from './client-exchange.ts'
import type { Fixture } from './fixture.ts'

/** A test that is written once, and runs for each protocol and route. */
export type ExchangeCase = (fixture: Fixture) => Promise<void>

/** Cases by their names. */
export type ExchangeCases = Readonly<Record<string, ExchangeCase>>

export const OK = 'HTTP/1.1 200 OK\r\nConnection: close\r\n'
export const EMPTY = `${OK}Content-Length: 0\r\n\r\n`
export const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`
export const chunk = (text: string) => `${text.length.toString(16)}\r\n${text}\r\n`

/** A response after which the service keeps its connection open. */
export const ok = (body: string) =>
  `HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`

/** The ways in which a service can close a connection. */
export const LEAVES = ['finish', 'reset'] as const

/** An error response of Piko, as a client receives it. */
export const errorResponse = (status: number, error: string) => ({
  status,
  headers: { 'content-type': 'application/json', 'x-content-type-options': 'nosniff' },
  body: `${JSON.stringify({ error })}\n`,
})

export const UNREACHABLE = errorResponse(502, 'upstream unreachable')

/** The service sends a response and closes. Returns what the client received. */
export async function responds(
  { client, peer }: { client: ClientExchange; peer: Wire },
  response: string,
) {
  peer.send(response)
  peer.finish()
  await peer.ending()
  return client.response()
}

/** Waits until the response is aborted, and returns the partial body. */
export async function waitForAbort({ protocol }: Fixture, client: ClientExchange): Promise<string> {
  const { ending, body } = await client.rest()
  expect(ending).toBe('cut')
  if (protocol === 'HTTP/2') expect(client.resetCode).toBe(constants.NGHTTP2_INTERNAL_ERROR)
  return body
}

/** Starts a service with `node:http`. Closed after the test. */
export async function startService(listener: ServiceListener): Promise<HttpService> {
  const service = await HttpService.start(listener)
  onTestFinished(async () => service.close())
  return service
}

/** A service that refuses connections: port 1 is never given out as a free port. */
export const NO_SERVICE = { port: 1 }
