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
import type { Scene } from './scene.ts'

/** The service's end of a connection that has served a request. */
async function keptConnection({ open }: Scene): Promise<Wire> {
  const { client, peer } = await open('GET')
  peer.send(ok('first'))
  await client.response()
  return peer
}

/** The next request arrives on this connection, and gets the body `hi`. */
async function servesNext({ send }: Scene, peer: Wire, response = ok('hi')): Promise<void> {
  const client = send('GET', {}, '/next')
  expect((await peer.head()).start).toBe('GET /next HTTP/1.1')
  peer.send(response)
  expect((await client.response()).body).toBe('hi')
}

/** Builds a case in which a request gets a 502 because its reused connection closes. */
function isSentOnce(method: string): ExchangeCase {
  return async (scene) => {
    // An agent that has seen the service close idle connections would take a new one.
    await scene.serve(scene.service)
    const peer = await keptConnection(scene)
    const client = scene.send(method, { 'content-length': '0' })
    client.sender.end()
    await peer.head()
    peer.finish()
    expect([(await client.response()).status, scene.service.accepted]).toEqual([502, 1])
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
  'consecutive requests reuse one connection to the service': async (scene) => {
    const peer = await keptConnection(scene)
    for (let i = 0; i < 20; i++) await servesNext(scene, peer)
    expect([scene.service.accepted, scene.sockets.length]).toEqual([1, 1])
  },

  'a connection is reused after irregular headers if the framing is clear': async (scene) => {
    const peer = await keptConnection(scene)
    for (const field of ['A : b\r\n c', 'Content-Length: 2', 'A: b']) {
      await servesNext(scene, peer, `HTTP/1.1 200 OK\r\n${field}\r\nContent-Length: 2\r\n\r\nhi`)
    }
    expect(scene.service.accepted).toBe(1)
  },

  'bytes after the last response on a connection never become a response': async (scene) => {
    for (const [response, body] of LAST_RESPONSES) {
      const { client, peer } = await scene.open('GET')
      peer.send(response)
      expect([response, (await client.response()).body]).toEqual([response, body])
      const next = await scene.open('GET')
      await peer.ending()
      expect([response, peer.pending]).toEqual([response, ''])
      peer.send(ok('planted'))
      expect((await responds(next, ok('right'))).body).toBe('right')
    }
    expect([scene.service.accepted, scene.sockets.length]).toEqual([2 * LAST_RESPONSES.length, 1])
  },

  'a GET is retried on a new connection if the reused one closes': async (scene) => {
    let peer = await keptConnection(scene)
    for (const leave of LEAVES) {
      const client = scene.send('GET', {}, '/again')
      await peer.head()
      peer[leave]()
      await peer.ending()
      peer = await scene.service.connection()
      expect((await peer.head()).start).toBe('GET /again HTTP/1.1')
      peer.send(ok('yes'))
      expect((await client.response()).body).toBe('yes')
      await servesNext(scene, peer)
    }
    expect(scene.service.accepted).toBe(1 + LEAVES.length)
  },

  'a POST is never retried': isSentOnce('POST'),
  'a PATCH is never retried': isSentOnce('PATCH'),
}
