import { METHODS } from 'node:http'
import { expect } from 'vitest'
import { lineNames, lineValue } from '../wire.ts'
import { EMPTY, OK, responds, type ExchangeCases } from './exchange-case.ts'

/** Methods, targets, statuses and fields. */
export const HEAD_CASES: ExchangeCases = {
  'every method reaches the service as it is': async (open) => {
    for (const method of METHODS.filter((name) => name !== 'CONNECT')) {
      const opened = await open(method)
      expect(opened.start).toBe(`${method} / HTTP/1.1`)
      expect((await responds(opened, EMPTY)).status).toBe(200)
    }
  },

  'a target reaches the service as it is': async (open) => {
    for (const target of ['*', '//a/../b%2F?c=%zz&&']) {
      const opened = await open('OPTIONS', {}, target)
      expect(opened.start).toBe(`OPTIONS ${target} HTTP/1.1`)
      await responds(opened, EMPTY)
    }
  },

  'every final status reaches the client': async (open) => {
    for (const status of [205, 299, 308, 418, 599]) {
      const response = `HTTP/1.1 ${status} X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`
      expect(await responds(await open('GET'), response)).toMatchObject({ status, ending: 'whole' })
    }
  },

  'a status above 599 is an error with its body': async (open) => {
    for (const status of [600, 999]) {
      const seen = await responds(await open('GET'), `HTTP/1.1 ${status} X\r\n\r\nhi`)
      expect(seen).toMatchObject({ ending: 'whole', body: 'hi' })
      expect(seen.status).toBe(':status' in seen.headers ? 502 : status)
    }
  },

  'fields for Piko, and claims about the client, do not reach the service': async (open) => {
    const opened = await open('GET', {
      'x-piko-authorization': 'Bearer t',
      'x-forwarded-for': '1.2.3.4',
      'x-forwarded-host': 'shop.example',
      authorization: 'Basic own',
    })
    const names = ['x-forwarded-for', 'x-forwarded-host', 'authorization']
    const values = names.map((name) => lineValue(opened.lines, name))
    expect(values).toEqual(['127.0.0.1', 'a.example', 'Basic own'])
    expect(lineNames(opened.lines)).not.toContain('x-piko-authorization')
    await responds(opened, EMPTY)
  },

  'a response loses the fields of its connection': async (open) => {
    const fields = 'Connection: x-own\r\nX-Own: 1\r\nKeep-Alive: timeout=1\r\nX-Stays: 1\r\n'
    const { headers } = await responds(await open('GET'), `${OK}${fields}\r\n`)
    expect([headers['x-own'], headers['x-stays']]).toEqual([undefined, '1'])
    expect(headers['keep-alive']).not.toBe('timeout=1')
  },

  'bytes above ASCII in a field of a response pass': async (open) => {
    const value = 'caf\xe9 \x80\xff'
    const { headers } = await responds(await open('GET'), `${OK}X-Text: ${value}\r\n\r\n`)
    expect(headers['x-text']).toBe(value)
  },

  'large heads pass both ways, and a response above the limit is a 502': async (open) => {
    const large = 'v'.repeat(60_000)
    const opened = await open('GET', { x: large })
    expect(lineValue(opened.lines, 'x')).toBe(large)
    expect((await responds(opened, `${OK}X: ${large}\r\n\r\n`)).headers['x']).toBe(large)
    const refused = await responds(await open('GET'), `${OK}X: ${large}${large}\r\n\r\n`)
    expect(refused.status).toBe(502)
  },

  'informational responses pass in front of the response': async (open) => {
    const { client, peer } = await open('GET')
    peer.send('HTTP/1.1 102 Processing\r\n\r\n')
    expect((await client.head()).status).toBe(102)
    peer.send('HTTP/1.1 103 Early Hints\r\nLink: </a>\r\nContent-Length: 5\r\n\r\n')
    const { status, headers } = await client.head()
    expect([status, headers['link'], headers['content-length']]).toEqual([103, '</a>', undefined])
    peer.send(EMPTY)
    expect((await client.head()).status).toBe(200)
  },

  'a service without a valid head is a 502': async (open) => {
    const heads = [
      '',
      'HTTP/1.1 200 OK\r\nContent-Le',
      'SSH-2.0-OpenSSH\r\n\r\n',
      'HTTP/1.1 200 OK\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n',
      'HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n',
      'HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\n\r\n',
    ]
    for (const head of heads) {
      const { status, body } = await responds(await open('POST'), head)
      expect([head, status, JSON.parse(body)]).toEqual([
        head,
        502,
        { error: 'upstream unreachable' },
      ])
    }
  },

  'hundreds of fields pass both ways': async (open) => {
    const names = Array.from({ length: 900 }, (_, i) => `x-${i}`)
    const opened = await open('GET', Object.fromEntries(names.map((name) => [name, 'y'])))
    const isOurs = (name: string) => /^x-\d+$/.test(name)
    expect(opened.lines.filter((line) => /^x-\d+: y$/i.test(line))).toHaveLength(900)
    const lines = names.map((name) => `${name}: y\r\n`).join('')
    const { headers } = await responds(opened, `${OK}${lines}Content-Length: 0\r\n\r\n`)
    expect(Object.keys(headers).filter(isOurs)).toHaveLength(900)
  },
}
