import { expect } from 'vitest'
import {
  waitForAbort,
  chunk,
  CHUNKED,
  LEAVES,
  NO_SERVICE,
  OK,
  ok,
  responds,
  UNREACHABLE,
  type ExchangeCases,
} from './exchange-case.ts'
import type { ClientExchange } from './client-exchange.ts'
import { idle, reaches, type FixtureClient } from './fixture.ts'

const HALF_OF_LENGTH = `${OK}Content-Length: 10\r\n\r\nhalf`
const HALF_OF_CHUNKS = `${CHUNKED}${chunk('half')}`

type GiveUp = (user: FixtureClient, exchange: ClientExchange) => void

const cancel: GiveUp = (_user, { sender }) => sender.cancel()
const kill: GiveUp = (user) => user.kill()
const finish: GiveUp = ({ sockets }) => void sockets[0]?.end()

/** An early close of one end reaches the other, and a truncation never looks like a clean end. */
export const ABORT_CASES: ExchangeCases = {
  'a client abort before or during the response closes the service connection': async (fixture) => {
    for (const giveUp of [cancel, kill]) {
      for (const start of ['', HALF_OF_LENGTH, HALF_OF_CHUNKS]) {
        const user = await fixture.connect()
        const { client, peer } = await user.open('GET')
        peer.send(start)
        if (start !== '') await client.text('half')
        giveUp(user, client)
        expect(await peer.rest()).toBe('')
      }
    }
    await idle(fixture)
  },

  'an aborted upload never looks complete to the service': async (fixture) => {
    for (const giveUp of [cancel, kill, finish]) {
      for (const length of ['10', undefined]) {
        const user = await fixture.connect()
        const { client, peer } = await user.open('POST', { 'content-length': length })
        client.sender.write('half')
        await peer.until('half')
        giveUp(user, client)
        expect(await peer.rest()).not.toContain('0\r\n')
      }
    }
    await idle(fixture)
  },

  'thirty clients killed mid-transfer leak no requests or connections': async (fixture) => {
    const users = await Promise.all(Array.from({ length: 30 }, async () => fixture.connect()))
    for (const user of users) {
      const { client, peer } = await user.open('GET')
      peer.send(HALF_OF_LENGTH)
      await client.text('half')
    }
    await reaches(fixture.node, 'piko_proxy_requests_in_flight', 30)
    for (const user of users) user.kill()
    await fixture.service.ended()
    await idle(fixture)
  },

  'a service that disconnects before its headers are complete causes a 502': async ({ open }) => {
    for (const method of ['GET', 'POST']) {
      for (const start of ['', 'HTTP/1.1 200 OK\r\nContent-Le']) {
        for (const leave of LEAVES) {
          const { client, peer } = await open(method)
          peer.send(start)
          peer[leave]()
          expect(await client.response()).toMatchObject(UNREACHABLE)
        }
      }
    }
  },

  'an upload to an unreachable service gets a 502': async ({ serve, send }) => {
    await serve(NO_SERVICE)
    const client = send('PUT', { 'content-length': '1000000' })
    client.sender.write(Buffer.alloc(1_000_000))
    expect((await client.head()).status).toBe(502)
    await client.text(UNREACHABLE.body)
  },

  'a truncated response never looks complete and affects no other request': async (fixture) => {
    const waiting = await fixture.open('GET')
    for (const [start, body, leave] of [
      [HALF_OF_LENGTH, 'half', 'finish'],
      [HALF_OF_LENGTH, 'half', 'reset'],
      [HALF_OF_CHUNKS, 'half', 'finish'],
      [HALF_OF_CHUNKS, 'half', 'reset'],
      [CHUNKED, '', 'reset'],
      [`${OK}\r\nhalf`, 'half', 'reset'],
      ['HTTP/1.0 200 OK\r\n\r\nhalf', 'half', 'reset'],
    ] as const) {
      const { client, peer } = await fixture.open('GET')
      peer.send(start)
      await client.head()
      await client.text(body)
      peer[leave]()
      expect(await waitForAbort(fixture, client)).toBe(body)
    }
    expect(await responds(waiting, ok('all'))).toMatchObject({ ending: 'whole', body: 'all' })
    await idle(fixture)
  },

  'a malformed chunk aborts the response': async (fixture) => {
    const { client, peer } = await fixture.open('GET')
    peer.send(HALF_OF_CHUNKS)
    await client.text('half')
    peer.send('xyz\r\n')
    expect(await waitForAbort(fixture, client)).toBe('half')
  },
}
