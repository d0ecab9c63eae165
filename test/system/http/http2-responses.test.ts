import fc from 'fast-check'
import { expect, test } from 'vitest'
import { metricOf } from '../../support/piko/cluster.ts'
import { frames, FrameType } from '../../support/http2/http2-frames.ts'
import { dialHttp2 } from '../../support/http2/http2-wire.ts'
import { pikoWithRawService } from '../../support/piko/piko.ts'
import { http2Head } from '../../support/http2/refused-http2-requests.ts'

const NAMES = [
  'Date',
  'ETag',
  'TE',
  'Upgrade',
  'HTTP2-Settings',
  'Set-Cookie',
  '__proto__',
  '1',
  "!'`",
]
const line = fc
  .tuple(fc.constantFrom(...NAMES), fc.constantFrom('', 'a', 'a\tb', '\xff'))
  .map(([name, value]) => `${name}: ${value}\r\n`)
const lines = fc.array(line, { maxLength: 6 }).map((all) => all.join(''))
/** Close to the limit of a head in HTTP/1.1, and above 64 KiB as HTTP/2 counts it. */
const MANY = Array.from({ length: 900 }, (_, i) => `X-${i}: ${'v'.repeat(60)}\r\n`).join('')

const responses = fc
  .record({
    informational: fc.array(fc.constantFrom(100, 103, 199), { maxLength: 2 }),
    status: fc.constantFrom(101, 200, 204, 205, 304, 599, 600, 999),
    fields: fc.oneof({ weight: 9, arbitrary: lines }, fc.constant(MANY)),
    rest: fc.oneof(
      fc.constantFrom('\r\n', '\r\nhi', 'Content-Length: 2\r\n\r\nhi'),
      fc
        .tuple(fc.constantFrom('', '2\r\nhi\r\n'), lines)
        .map(
          ([chunk, trailers]) => `Transfer-Encoding: chunked\r\n\r\n${chunk}0\r\n${trailers}\r\n`,
        ),
    ),
  })
  .map(({ informational, status, fields, rest }) => {
    const heads = [...informational, status].map((code) => `HTTP/1.1 ${code} X\r\n${fields}`)
    return `${heads.join('\r\n')}Connection: close\r\n${rest}`
  })

test('HTTP/2: any HTTP/1.1 response from a service ends the stream cleanly, without a GOAWAY', async () => {
  const { piko, service } = await pikoWithRawService()
  const exchange = async (method: string, response: string): Promise<void> => {
    const client = await dialHttp2(piko.proxy, 5000)
    client.send(frames.head(1, http2Head(method, '/'), { end: true }))
    const peer = await service.connection()
    await peer.head()
    peer.send(response)
    peer.finish()
    expect((await client.responseTo(1)).outcome).toMatch(/^\d{3}$/)
    await client.settled()
    expect(client.received.map(({ type }) => type)).not.toContain(FrameType.goAway)
    client.socket.destroy()
  }
  await fc.assert(fc.asyncProperty(fc.constantFrom('GET', 'HEAD'), responses, exchange))
  await expect.poll(async () => metricOf(piko.node, 'piko_proxy_requests_in_flight')).toBe(0)
})
