import { expect } from 'vitest'
import type { Wire } from '../http/wire.ts'
import {
  chunk,
  LEAVES,
  OK,
  ok,
  responds,
  type ExchangeCase,
  type ExchangeCases,
} from './exchange-case.ts'
import type { Fixture } from './fixture.ts'

/** The service's end of a connection that has served a request. */
async function keptConnection({ open }: Fixture): Promise<Wire> {
  const { client, peer } = await open('GET')
  peer.send(ok('first'))
  await client.response()
  return peer
}

/** The next request arrives on this connection, and gets the body `hi`. */
async function servesNext({ send }: Fixture, peer: Wire, response = ok('hi')): Promise<void> {
  const client = send('GET', {}, '/next')
  expect((await peer.head()).start).toBe('GET /next HTTP/1.1')
  peer.send(response)
  expect((await client.response()).body).toBe('hi')
}

/** Builds a case in which a request gets a 502 because its reused connection closes. */
function isSentOnce(method: string): ExchangeCase {
  return async (fixture) => {
    // An agent that has seen the service close idle connections would take a new one.
    await fixture.serve(fixture.service)
    const peer = await keptConnection(fixture)
    const client = fixture.send(method, { 'content-length': '0' })
    client.sender.end()
    await peer.head()
    peer.finish()
    expect([(await client.response()).status, fixture.service.accepted]).toEqual([502, 1])
  }
}

/** Responses after which the agent closes the connection, with their bodies. */
const LAST_RESPONSES = [
  [`${OK}Content-Length: 2\r\n\r\nhi`, 'hi'],
  ['HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nhi', 'hi'],
  [ok('hi') + ok('planted'), 'hi'],
  ['HTTP/1.1 200 OK\nContent-Length: 2\n\nhi', 'hi'],
  [
    'HTTP/1.0 200 OK\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n' +
      `${chunk('hi')}0\r\n\r\n`,
    'hi',
  ],
  // The service may still expect a body.
  ['HTTP/1.1 204 No Content\r\nContent-Length: 5\r\n\r\n', ''],
] as const

/** Connections to a service: when they are reused, and when a request is retried. */
export const REUSE_CASES: ExchangeCases = {
  'consecutive requests reuse one connection to the service': async (fixture) => {
    const peer = await keptConnection(fixture)
    for (let i = 0; i < 20; i++) await servesNext(fixture, peer)
    expect([fixture.service.accepted, fixture.sockets.length]).toEqual([1, 1])
  },

  'a connection is reused after irregular headers if the framing is clear': async (fixture) => {
    const peer = await keptConnection(fixture)
    for (const field of ['A : b\r\n c', 'Content-Length: 2', 'A: b']) {
      await servesNext(fixture, peer, `HTTP/1.1 200 OK\r\n${field}\r\nContent-Length: 2\r\n\r\nhi`)
    }
    expect(fixture.service.accepted).toBe(1)
  },

  'bytes after the last response on a connection never become a response': async (fixture) => {
    for (const [response, body] of LAST_RESPONSES) {
      const { client, peer } = await fixture.open('GET')
      peer.send(response)
      expect([response, (await client.response()).body]).toEqual([response, body])
      const next = await fixture.open('GET')
      await peer.ending()
      expect([response, peer.pending]).toEqual([response, ''])
      peer.send(ok('planted'))
      expect((await responds(next, ok('right'))).body).toBe('right')
    }
    expect([fixture.service.accepted, fixture.sockets.length]).toEqual([
      2 * LAST_RESPONSES.length,
      1,
    ])
  },

  'a GET is retried on a new connection if the reused one closes': async (fixture) => {
    let peer = await keptConnection(fixture)
    for (const leave of LEAVES) {
      const client = fixture.send('GET', {}, '/again')
      await peer.head()
      peer[leave]()
      await peer.ending()
      peer = await fixture.service.connection()
      expect((await peer.head()).start).toBe('GET /again HTTP/1.1')
      peer.send(ok('yes'))
      expect((await client.response()).body).toBe('yes')
      await servesNext(fixture, peer)
    }
    expect(fixture.service.accepted).toBe(1 + LEAVES.length)
  },

  'a POST is never retried': isSentOnce('POST'),
  'a PATCH is never retried': isSentOnce('PATCH'),
}
