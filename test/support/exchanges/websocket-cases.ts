import { expect } from 'vitest'
import { WebSocketServer } from 'ws'
import type { HttpService } from '../http/http-service.ts'
import { lineValue } from '../http/wire.ts'
import type { ClientExchange } from './client-exchange.ts'
import {
  waitForAbort,
  chunk,
  NO_SERVICE,
  ok,
  responds,
  startService,
  UNREACHABLE,
  type ExchangeCases,
} from './exchange-case.ts'
import { WEBSOCKET } from './exchange-client.ts'
import { idle, type Fixture } from './fixture.ts'

export const SWITCH =
  'HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n'

/** The status of a WebSocket that is open. */
export const SWITCHED = { 'HTTP/1.1': 101, 'HTTP/2': 200 } as const

const TEXT = 0x81
const CLOSE = 0x88

/** A frame (RFC 6455 §5.2). Frames of a client have a mask, here of zeros. */
function frame(type: number, payload: string, mask: '' | '\0\0\0\0'): string {
  const { length } = payload
  const [code, extraBytes] = length < 126 ? [length, 0] : length < 65_536 ? [126, 2] : [127, 8]
  const extra = Buffer.alloc(8)
  extra.writeUInt32BE(length, 4)
  const start = String.fromCharCode(type, mask === '' ? code : code + 0x80)
  return start + extra.toString('latin1', 8 - extraBytes) + mask + payload
}

/** Sends a frame, and waits until it has come back. */
export async function echoes(client: ClientExchange, payload: string, type = TEXT): Promise<void> {
  client.sender.write(Buffer.from(frame(type, payload, '\0\0\0\0'), 'latin1'))
  const echo = frame(type, payload, '')
  expect(await client.take(echo.length)).toBe(echo)
}

/** Makes the service accept WebSockets and echo their messages. */
export function withEcho(service: HttpService): HttpService {
  new WebSocketServer({ server: service.server }).on('connection', (socket) => {
    socket.on('message', (data, isBinary) => socket.send(data, { binary: isBinary }))
  })
  return service
}

async function switched({ open }: Fixture) {
  const opened = await open(WEBSOCKET)
  opened.peer.send(`${SWITCH}\r\n`)
  await opened.client.head()
  return opened
}

/** WebSockets: bytes pass unchanged in both directions, and each direction closes separately. */
export const WEBSOCKET_CASES: ExchangeCases = {
  'a WebSocket carries 100 messages and a close code alongside other requests': async (fixture) => {
    await fixture.serve(
      withEcho(await startService((_request, response) => void response.end('page'))),
    )
    const client = fixture.send(WEBSOCKET, {}, '/x?y=z')
    expect((await client.head()).status).toBe(SWITCHED[fixture.protocol])
    for (let i = 0; i < 100; i++) await echoes(client, `${i} ${'x'.repeat((i * 997) % 70_000)}`)
    expect((await fixture.get()).body).toBe('page')
    await echoes(client, '\x10\xe1so long', CLOSE)
    expect(await client.rest()).toMatchObject({ ending: 'whole', body: '' })
  },

  'the WebSocket handshake is translated between protocols with its headers': async (fixture) => {
    const fields = { 'sec-websocket-protocol': 'chat', 'x-own': '1' }
    const { client, peer, start, lines } = await fixture.open(WEBSOCKET, fields, '/chat')
    expect(start).toBe('GET /chat HTTP/1.1')
    const names = ['connection', 'upgrade', ...Object.keys(fields)]
    expect(names.map((name) => lineValue(lines, name))).toEqual([
      'Upgrade',
      'websocket',
      'chat',
      '1',
    ])
    expect(lineValue(lines, 'sec-websocket-key')).toMatch(/^[\w+/]{22}==$/)
    peer.send(
      `${SWITCH}Sec-WebSocket-Accept: x\r\nSec-WebSocket-Protocol: chat\r\nX-Own: 1\r\n\r\n`,
    )
    const { status, headers } = await client.head()
    const ofProtocol = {
      'HTTP/1.1': { connection: 'Upgrade', upgrade: 'websocket', 'sec-websocket-accept': 'x' },
      'HTTP/2': { ':status': 200, date: expect.any(String) },
    }[fixture.protocol]
    expect(status).toBe(SWITCHED[fixture.protocol])
    expect(Object.fromEntries(Object.entries(headers))).toEqual({ ...fields, ...ofProtocol })
  },

  'bytes sent right after the handshake are not lost in either direction': async ({ open }) => {
    const { client, peer } = await open(WEBSOCKET)
    client.sender.write('early up')
    peer.send(`${SWITCH}\r\nearly down`)
    expect([await client.take(10), await peer.until('up')]).toEqual(['early down', 'early up'])
  },

  'early data cannot smuggle a request if the service declines the upgrade': async (fixture) => {
    const { client, peer } = await fixture.open(WEBSOCKET)
    client.sender.write('GET /smuggled HTTP/1.1\r\nHost: a.example\r\n\r\n')
    // The bytes could have reached the service in the time of another request.
    await responds(await fixture.open('GET'), ok('other'))
    const { status } = await responds({ client, peer }, ok('no'))
    // In HTTP/2 a 200 would say that the WebSocket is open.
    expect(status).toBe(fixture.protocol === 'HTTP/2' ? 502 : 200)
    expect([await peer.rest(), fixture.service.accepted]).toEqual(['', 2])
  },

  'a WebSocket client can half-close and keep reading': async (fixture) => {
    const { client, peer } = await switched(fixture)
    client.sender.write('last of the client')
    client.sender.end()
    expect(await peer.rest()).toBe('last of the client')
    peer.send('still talking')
    await client.text('still talking')
    peer.finish()
    expect(await client.rest()).toMatchObject({ ending: 'whole', body: 'still talking' })
  },

  'a reset on either side of a WebSocket reaches the other side': async (fixture) => {
    const first = await switched(fixture)
    first.client.sender.cancel()
    expect([await first.peer.ending(), first.peer.pending]).toEqual(['reset', ''])
    const second = await switched(fixture)
    second.peer.reset()
    expect(await waitForAbort(fixture, second.client)).toBe('')
  },

  'a service can reject an upgrade, regardless of the response framing': async (fixture) => {
    for (const [rest, body] of [
      ['Content-Length: 0\r\n\r\n', ''],
      ['Content-Length: 2\r\n\r\nno', 'no'],
      [`Transfer-Encoding: chunked\r\n\r\n${chunk('no')}0\r\n\r\n`, 'no'],
      ['\r\nno', 'no'],
    ]) {
      const response = `HTTP/1.1 401 Unauthorized\r\nWWW-Authenticate: Basic\r\n${rest}`
      const seen = await responds(await fixture.open(WEBSOCKET), response)
      expect(seen).toMatchObject({ status: 401, ending: 'whole', body })
      expect(seen.headers['www-authenticate']).toBe('Basic')
    }
    await idle(fixture)
  },

  'a rejected upgrade is not in flight, even if the client never closes': async (fixture) => {
    const { client, peer } = await fixture.open(WEBSOCKET)
    peer.send('HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n')
    expect((await client.response()).status).toBe(403)
    await idle(fixture)
  },

  'a WebSocket to an unreachable service gets a 502': async ({ serve, send }) => {
    await serve(NO_SERVICE)
    expect(await send(WEBSOCKET).response()).toMatchObject(UNREACHABLE)
  },
}
