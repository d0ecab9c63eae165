import { expect, test } from 'vitest'
import { opened, ENDPOINT, pikoWithRawService } from '../../support/piko/piko.ts'

/** Only in HTTP/1: the state of a connection behind a response that is early or breaks off. */

const TO = `Host: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
const GET = `GET / HTTP/1.1\r\n${TO}\r\n`
const UNREACHABLE = '{"error":"upstream unreachable"}\n'

test('a truncated response to an HTTP/1.0 client ends with a reset, since a FIN would look complete', async () => {
  const { piko, service } = await pikoWithRawService()
  const { client, peer } = await opened(piko, service, `GET / HTTP/1.0\r\n${TO}\r\n`)
  peer.send('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n')
  await client.until('abc')
  peer.reset()
  expect(await client.ending()).toBe('reset')
})

const UPLOAD_BYTES = 8 * 1024 * 1024
const UPLOAD = `PUT / HTTP/1.1\r\n${TO}Content-Length: ${UPLOAD_BYTES}\r\n`
const TOO_LARGE = 'HTTP/1.1 413 Content Too Large\r\nContent-Length: 3\r\n\r\nbig'

test('a response can arrive before the upload finishes, and the connection stays usable', async () => {
  const { piko, service } = await pikoWithRawService()
  const { client, peer } = await opened(piko, service, `${UPLOAD}\r\n`)
  peer.send(TOO_LARGE)
  expect((await client.message()).body.toString()).toBe('big')
  // When the client continues the upload, the rest is read and dropped.
  client.send(Buffer.alloc(UPLOAD_BYTES))
  client.send(GET)
  const next = await service.connection()
  await next.head()
  next.send('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n')
  expect((await client.message()).status).toBe(200)
  await peer.ending()
})

test.each([
  ['that keeps reading', false],
  ['that closes immediately', true],
])('an upload ends cleanly after an early response from a service %s', async (_name, closes) => {
  const { piko, service } = await pikoWithRawService()
  for (const fields of ['', 'Connection: close\r\n']) {
    const { client, peer } = await opened(piko, service, `${UPLOAD}${fields}\r\n`)
    client.send(Buffer.alloc(UPLOAD_BYTES / 2))
    await peer.bytes(1)
    peer.send(TOO_LARGE)
    if (closes) peer.socket.destroySoon()
    expect((await client.message()).body.toString()).toBe('big')
    client.send(Buffer.alloc(UPLOAD_BYTES / 2))
    client.finish()
    expect(await client.ending()).toBe('end')
  }
})

test('an upload to an unreachable service is discarded, and gets a 502', async () => {
  const { piko, service } = await pikoWithRawService()
  await service.close()
  const client = await piko.dial()
  client.send(`${UPLOAD}Connection: close\r\n\r\n`)
  client.send(Buffer.alloc(UPLOAD_BYTES))
  const { status, body } = await client.message()
  expect([status, body.toString()]).toEqual([502, UNREACHABLE])
  expect(await client.ending()).toBe('end')
})
