import { randomBytes } from 'node:crypto'
import { expect } from 'vitest'
import { bodyOf } from '../http/http-client.ts'
import { lineValue } from '../http/wire.ts'
import {
  chunk,
  CHUNKED,
  EMPTY,
  OK,
  ok,
  responds,
  startService,
  type ExchangeCases,
} from './exchange-case.ts'

/** How a service frames the body `hello`, piece by piece. */
const FRAMINGS = [
  { head: `${OK}Content-Length: 5\r\n\r\n`, piece: (text: string) => text, last: '' },
  { head: CHUNKED, piece: chunk, last: '0\r\n\r\n' },
  { head: `${OK}\r\n`, piece: (text: string) => text, last: '' },
  { head: 'HTTP/1.0 200 OK\r\n\r\n', piece: (text: string) => text, last: '' },
]

/** The method, status, service's headers, and the Content-Length that the client receives. */
const BODILESS_RESPONSES = [
  ['HEAD', 200, 'Content-Length: 12\r\n', '12'],
  ['HEAD', 200, 'Transfer-Encoding: chunked\r\n', undefined],
  ['HEAD', 200, '', undefined],
  ['HEAD', 200, 'Trailer: x\r\nTransfer-Encoding: chunked\r\n', undefined],
  ['GET', 204, '', undefined],
  ['GET', 204, 'Content-Length: 5\r\n', undefined],
  ['GET', 304, '', undefined],
  ['GET', 304, 'Content-Length: 12\r\n', '12'],
] as const

/** Bodies, trailers, expectations and early responses. */
export const BODY_CASES: ExchangeCases = {
  'a response is streamed, regardless of its framing': async ({ open }) => {
    for (const { head, piece, last } of FRAMINGS) {
      const { client, peer } = await open('GET')
      peer.send(head)
      expect((await client.head()).status).toBe(200)
      for (const letter of 'helo') {
        peer.send(piece(letter))
        await client.text(letter)
      }
      peer.send(piece('!') + last)
      peer.finish()
      expect(await client.rest()).toMatchObject({ ending: 'whole', body: 'helo!' })
    }
  },

  'an upload is streamed, with or without Content-Length': async ({ open }) => {
    for (const headers of [{ 'content-length': '5' }, {}]) {
      const { client, peer } = await open('POST', headers)
      for (const letter of 'hello') {
        client.sender.write(letter)
        await peer.until(letter)
      }
      client.sender.end()
      if (!('content-length' in headers)) await peer.until('0\r\n\r\n')
      peer.send(EMPTY)
      expect((await client.head()).status).toBe(200)
    }
  },

  'request and response bodies are streamed at the same time': async ({ open }) => {
    const { client, peer } = await open('POST')
    peer.send(CHUNKED)
    await client.head()
    for (const word of ['one', 'two', 'six']) {
      client.sender.write(word)
      await peer.until(word)
      peer.send(chunk(word.toUpperCase()))
      await client.text(word.toUpperCase())
    }
    client.sender.end()
    await peer.until('0\r\n\r\n')
    peer.send('0\r\n\r\n')
    expect(await client.rest()).toMatchObject({ ending: 'whole', body: 'ONETWOSIX' })
  },

  'a body of any size keeps its content and framing in both directions': async (fixture) => {
    const service = await startService(async (request, response) => {
      const body = await bodyOf(request)
      // Once the head is out, node:http can no longer count the body.
      if (request.headers['content-length'] === undefined) response.flushHeaders()
      response.end(body)
    })
    await fixture.serve(service)
    for (const size of [0, 1, 65_536, 1_000_001]) {
      const sent = randomBytes(size)
      for (const length of [String(size), undefined]) {
        const client = fixture.send('POST', { 'content-length': length })
        if (size > 0) client.sender.write(sent)
        client.sender.end()
        const { status, headers, ending, body } = await client.response()
        expect([size, status, ending, body === sent.toString('latin1')]).toEqual([
          size,
          200,
          'whole',
          true,
        ])
        expect(service.requests.at(-1)?.headers['content-length']).toBe(length)
        expect(headers['content-length']).toBe(length)
      }
    }
  },

  'trailers are forwarded both ways, except header-only fields': async ({ open }) => {
    const opened = await open('POST', { trailer: 'x-sum, range' })
    opened.client.sender.write('hi')
    opened.client.sender.end({ 'x-sum': 'up', range: 'bytes=0-1' })
    expect(await opened.peer.until('0\r\nx-sum: up\r\n\r\n')).toContain('hi')
    const trailers = 'X-Sum: down\r\nSet-Cookie: a=b\r\nContent-Length: 5\r\n'
    const seen = await responds(opened, `${CHUNKED}${chunk('hi')}0\r\n${trailers}\r\n`)
    expect([seen.body, Object.entries(seen.trailers)]).toEqual(['hi', [['x-sum', 'down']]])
  },

  'a Trailer header on a response that cannot have trailers is harmless': async ({ open }) => {
    for (const framing of ['Content-Length: 2\r\n', '']) {
      const seen = await responds(await open('GET'), `${OK}${framing}Trailer: x\r\n\r\nhi`)
      expect(seen).toMatchObject({ status: 200, ending: 'whole', body: 'hi' })
    }
  },

  'responses to HEAD, 204 and 304 have no body, and leave the connection usable': async (
    fixture,
  ) => {
    for (const [method, status, fields, length] of BODILESS_RESPONSES) {
      const { client, peer } = await fixture.open(method)
      peer.send(`HTTP/1.1 ${status} X\r\nConnection: close\r\n${fields}\r\n`)
      const seen = await client.response()
      expect([seen.status, seen.headers['content-length']]).toEqual([status, length])
      expect([seen.ending, seen.body, seen.headers['transfer-encoding']]).toEqual([
        'whole',
        '',
        undefined,
      ])
    }
    expect((await responds(await fixture.open('GET'), ok('next'))).body).toBe('next')
    expect(fixture.sockets).toHaveLength(1)
  },

  'the service decides whether to accept Expect: 100-continue': async ({ open }) => {
    const expecting = { expect: '100-continue', 'content-length': '4' }
    const { client, peer, lines } = await open('POST', expecting)
    expect(lineValue(lines, 'expect')).toBe('100-continue')
    expect(client.pendingHeads).toBe(0)
    peer.send('HTTP/1.1 100 Continue\r\n\r\n')
    expect((await client.head()).status).toBe(100)
    client.sender.write('body')
    client.sender.end()
    expect((await peer.bytes(4)).toString()).toBe('body')
    peer.send(EMPTY)
    expect((await client.head()).status).toBe(200)
    const refused = await open('POST', expecting)
    refused.peer.send('HTTP/1.1 413 No\r\nContent-Length: 2\r\nConnection: close\r\n\r\nno')
    expect((await refused.client.head()).status).toBe(413)
    expect(await refused.client.rest()).toMatchObject({ ending: 'whole', body: 'no' })
  },

  'a response can arrive before the upload has finished': async ({ open }) => {
    const { client, peer } = await open('PUT')
    client.sender.write('half')
    await peer.until('half')
    peer.send('HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\n\r\nbig')
    expect((await client.head()).status).toBe(413)
    expect(await client.rest()).toMatchObject({ ending: 'whole', body: 'big' })
    await peer.ending()
  },

  'the rest of an upload reaches a service that has answered with 2xx': async (fixture) => {
    const { client, peer } = await fixture.open('PUT', { 'content-length': '1000000' })
    peer.send('HTTP/1.1 202 Accepted\r\nContent-Length: 2\r\n\r\nok')
    expect([(await client.head()).status, await client.take(2)]).toEqual([202, 'ok'])
    const body = Buffer.alloc(1_000_000, 'late')
    client.sender.write(body)
    client.sender.end()
    expect((await peer.bytes(body.length)).equals(body)).toBe(true)
    await peer.ending()
  },

  'an early response arrives during a large upload, even if the service closes': async (
    fixture,
  ) => {
    for (const closes of [false, true]) {
      const { client, peer } = await fixture.open('PUT', { 'content-length': '8000000' })
      client.sender.write(Buffer.alloc(4_000_000))
      await peer.bytes(1)
      peer.send('HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\n\r\nbig')
      if (closes) peer.socket.destroySoon()
      expect([(await client.head()).status, await client.take(3)]).toEqual([413, 'big'])
    }
  },

  'a client can send its body without waiting for 100 Continue': async ({ open }) => {
    const opened = await open('POST', { expect: '100-continue', 'content-length': '4' })
    opened.client.sender.write('body')
    opened.client.sender.end()
    await opened.peer.until('body')
    expect((await responds(opened, EMPTY)).status).toBe(200)
  },

  'server-sent events arrive one by one': async ({ open }) => {
    const { client, peer } = await open('GET')
    peer.send(`${OK}Content-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n`)
    await client.head()
    for (let i = 0; i < 20; i++) {
      peer.send(chunk(`data: ${i}\n\n`))
      await client.text(`data: ${i}\n\n`)
    }
    peer.send('0\r\n\r\n')
    expect((await client.rest()).ending).toBe('whole')
  },
}
