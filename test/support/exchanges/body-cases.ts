import { randomBytes } from 'node:crypto'
import { expect } from 'vitest'
import { lineValue } from '../wire.ts'
import { EMPTY, OK, responds, type ExchangeCases } from './exchange-case.ts'

const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`
const chunk = (text: string) => `${text.length.toString(16)}\r\n${text}\r\n`

/** How a service frames the body `hello`, piece by piece. */
const FRAMINGS = [
  { head: `${OK}Content-Length: 5\r\n\r\n`, piece: (text: string) => text, last: '' },
  { head: CHUNKED, piece: chunk, last: '0\r\n\r\n' },
  { head: `${OK}\r\n`, piece: (text: string) => text, last: '' },
]

/** Method, status, the service's fields, and the Content-Length that the client gets. */
export const BODILESS_RESPONSES = [
  ['HEAD', 200, 'Content-Length: 12\r\n', '12'],
  ['HEAD', 200, 'Transfer-Encoding: chunked\r\n', undefined],
  ['HEAD', 200, '', undefined],
  ['GET', 204, '', undefined],
  ['GET', 204, 'Content-Length: 5\r\n', undefined],
  ['GET', 304, '', undefined],
  ['GET', 304, 'Content-Length: 12\r\n', '12'],
] as const

/** Bodies and trailers, and exchanges that break off. */
export const BODY_CASES: ExchangeCases = {
  'a response arrives piece by piece, however it is framed': async (open) => {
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

  'an upload arrives piece by piece, with a length and without': async (open) => {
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

  'both directions flow at the same time': async (open) => {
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

  'five megabytes are the same at the other end and back': async (open) => {
    const body = randomBytes(5_000_001)
    const { client, peer } = await open('PUT', { 'content-length': String(body.length) })
    client.sender.write(body)
    client.sender.end()
    const received = await peer.bytes(body.length)
    peer.send(`${OK}Content-Length: ${body.length}\r\n\r\n`)
    peer.send(received)
    await client.head()
    const { ending, body: echoed } = await client.rest()
    expect([ending, Buffer.from(echoed, 'latin1').equals(body)]).toEqual(['whole', true])
  },

  'trailers pass both ways, except those that belong into a head': async (open) => {
    const opened = await open('POST', { trailer: 'x-sum, range' })
    opened.client.sender.write('hi')
    opened.client.sender.end({ 'x-sum': 'up', range: 'bytes=0-1' })
    expect(await opened.peer.until('0\r\nx-sum: up\r\n\r\n')).toContain('hi')
    const trailers = 'X-Sum: down\r\nSet-Cookie: a=b\r\nContent-Length: 5\r\n'
    const seen = await responds(opened, `${CHUNKED}${chunk('hi')}0\r\n${trailers}\r\n`)
    expect([seen.body, Object.entries(seen.trailers)]).toEqual(['hi', [['x-sum', 'down']]])
  },

  'responses to HEAD, 204 and 304 have no body': async (open) => {
    for (const [method, status, fields, length] of BODILESS_RESPONSES) {
      const response = `HTTP/1.1 ${status} X\r\nConnection: close\r\n${fields}\r\n`
      const seen = await responds(await open(method), response)
      expect([status, seen.headers['content-length']]).toEqual([seen.status, length])
      expect([seen.ending, seen.body]).toEqual(['whole', ''])
    }
  },

  'the service decides whether a body may come': async (open) => {
    const expecting = { expect: '100-continue', 'content-length': '4' }
    const { client, peer, lines } = await open('POST', expecting)
    expect(lineValue(lines, 'expect')).toBe('100-continue')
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

  'a response may come before the upload is over': async (open) => {
    const { client, peer } = await open('PUT')
    client.sender.write('half')
    await peer.until('half')
    peer.send('HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\n\r\nbig')
    expect((await client.head()).status).toBe(413)
    await client.text('big')
    await peer.ending()
    client.sender.cancel()
  },

  'a client that gives up is missed by the service': async (open) => {
    const waiting = await open('GET')
    waiting.client.sender.cancel()
    expect(await waiting.peer.rest()).toBe('')
    const reading = await open('GET')
    reading.peer.send(`${CHUNKED}${chunk('half')}`)
    await reading.client.text('half')
    reading.client.sender.cancel()
    expect(await reading.peer.rest()).toBe('')
    for (const headers of [{ 'content-length': '10' }, {}]) {
      const sending = await open('POST', headers)
      sending.client.sender.write('half')
      await sending.peer.until('half')
      sending.client.sender.cancel()
      // No last chunk: the service can tell that it has not got everything.
      expect(await sending.peer.rest()).not.toContain('0\r\n')
    }
  },

  'a response that breaks off never looks whole': async (open) => {
    const broken = [
      { start: `${OK}Content-Length: 10\r\n\r\nhalf`, rest: '', leave: 'finish' },
      { start: `${CHUNKED}${chunk('half')}`, rest: '', leave: 'finish' },
      { start: `${CHUNKED}${chunk('half')}`, rest: 'xyz\r\n', leave: 'finish' },
      { start: `${OK}\r\nhalf`, rest: '', leave: 'reset' },
    ] as const
    for (const { start, rest, leave } of broken) {
      const { client, peer } = await open('GET')
      peer.send(start)
      await client.head()
      await client.text('half')
      peer.send(rest)
      peer[leave]()
      expect([start, rest, (await client.rest()).ending]).toEqual([start, rest, 'cut'])
    }
  },

  'an empty upload ends, with a length and without': async (open) => {
    for (const headers of [{ 'content-length': '0' }, {}]) {
      const opened = await open('POST', headers)
      opened.client.sender.end()
      if (!('content-length' in headers)) await opened.peer.until('0\r\n\r\n')
      expect(await responds(opened, EMPTY)).toMatchObject({ status: 200, ending: 'whole' })
    }
  },

  'a client need not wait for the 100 that it asked for': async (open) => {
    const opened = await open('POST', { expect: '100-continue', 'content-length': '4' })
    opened.client.sender.write('body')
    opened.client.sender.end()
    await opened.peer.until('body')
    expect((await responds(opened, EMPTY)).status).toBe(200)
  },

  'server-sent events arrive one by one': async (open) => {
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
