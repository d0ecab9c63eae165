import { expect, test } from 'vitest'
import { ENDPOINT, pikoWithRawService } from '../../support/piko/piko.ts'
import { startRoute, ROUTES } from '../../support/piko/routes.ts'
import { lineValue } from '../../support/http/wire.ts'

/** Only in HTTP/1: reason phrases, the case of names, HTTP/1.0, and a body that is still owed. */

const TO = `Host: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n`

test('a Trailer header in a response does not break an HTTP/1.0 client', async () => {
  const { piko, service } = await pikoWithRawService()
  const answers = ['Content-Length: 2\r\nTrailer: x\r\n\r\nhi', 'Trailer: x\r\n\r\nhi']
  for (const answer of answers) {
    const client = await piko.dial()
    client.send(`GET / HTTP/1.0\r\n${TO}\r\n`)
    const peer = await service.connection()
    await peer.head()
    peer.send(`HTTP/1.1 200 OK\r\nConnection: close\r\n${answer}`)
    peer.finish()
    const { status, body } = await client.message()
    expect([status, body.toString()]).toEqual([200, 'hi'])
  }
})

test('an HTTP/1.0 client gets no 1xx responses', async () => {
  const { piko, service } = await pikoWithRawService()
  const client = await piko.dial()
  client.send(`GET / HTTP/1.0\r\n${TO}\r\n`)
  const peer = await service.connection()
  await peer.head()
  peer.send('HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi')
  expect((await client.message()).status).toBe(200)
})

const EXPECTING = `POST / HTTP/1.1\r\n${TO}Expect: 100-continue\r\nContent-Length: 4\r\n\r\n`

test.each([417, 413])(
  'a %i response to Expect: 100-continue closes the connection, since the body was never sent',
  async (status) => {
    const { piko, service } = await pikoWithRawService()
    const client = await piko.dial()
    client.send(EXPECTING)
    const peer = await service.connection()
    await peer.head()
    peer.send(`HTTP/1.1 ${status} No\r\nContent-Length: 0\r\n\r\n`)
    const answer = await client.message()
    expect(answer.status).toBe(status)
    // Else the client's next request could be taken for the body that it never sent.
    expect(lineValue(answer.lines, 'connection')).toBe('close')
    expect(await client.ending()).toBe('end')
  },
)

test.each(ROUTES)(
  '%s: reason phrases and header name casing are preserved',
  async (_way, start) => {
    const { client, service } = await startRoute(start)
    const chunked = 'Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\nX-Sum: 1\r\n\r\n'
    client.send(`POST / HTTP/1.1\r\n${TO}${chunked}`)
    const peer = await service.connection()
    expect((await peer.message()).trailers).toEqual(['X-Sum: 1'])
    peer.send('HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n')
    expect((await client.message()).lines).toEqual(['Link: x'])
    peer.send(`HTTP/1.1 200 \xe9\r\nConnection: close\r\n${chunked}`)
    expect(await client.message()).toMatchObject({
      start: 'HTTP/1.1 200 \xe9',
      trailers: ['X-Sum: 1'],
    })
    client.send(`GET / HTTP/1.1\r\n${TO}Connection: Upgrade\r\nUpgrade: chat\r\n\r\n`)
    const switching = await service.connection()
    expect(lineValue((await switching.head()).lines, 'upgrade')).toBe('chat')
    switching.send('HTTP/1.1 101 Yes\nConnection: Upgrade\nUpgrade: chat\n\n')
    expect((await client.head()).start).toBe('HTTP/1.1 101 Yes')
  },
)
