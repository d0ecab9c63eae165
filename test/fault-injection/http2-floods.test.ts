import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { metricOf } from '../support/piko/cluster.ts'
import { http2Floods, openingOf } from '../support/http2/http2-floods.ts'
import type { Http2Flood } from '../support/http2/http2-floods.ts'
import { frames, type Http2Field } from '../support/http2/http2-frames.ts'
import { dialHttp2 } from '../support/http2/http2-wire.ts'
import { HttpService } from '../support/http/http-service.ts'
import { startAgent, startServer } from '../support/piko/piko.ts'
import { http2Head } from '../support/http2/refused-http2-requests.ts'

/** The loopback gets the limits of a public network. */
const NONE_EXEMPT = ['--proxy.limits.exempt', '192.0.2.1']

function dialFrom(localAddress: string, { port }: HostPort): Socket {
  const socket = connect({ port, host: '127.0.0.1', localAddress })
  onTestFinished(() => void socket.destroy())
  return socket.on('error', () => {}).resume()
}

/** Sends a flood until the node closes the connection. */
async function pour(socket: Socket, flood: Http2Flood): Promise<void> {
  const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()))
  socket.write(openingOf(flood))
  const next = (index: number): void => {
    if (!socket.destroyed) socket.write(flood.next(index), () => setImmediate(next, index + 1))
  }
  next(0)
  await closed
}

test('HTTP/2: a frame flood closes the connection, is counted, and bans the client IP', async () => {
  const service = await HttpService.start((_request, response) => void response.end())
  onTestFinished(async () => service.close())
  const node = await startServer(NONE_EXEMPT)
  const { proxy, upstream } = node.addresses
  await startAgent(upstream, service)
  await node.log.logged('upstream connected')
  const count = async (limit: string) =>
    metricOf(node, `piko_limits_exceeded_total{limit="${limit}"}`)
  for (const [i, flood] of http2Floods().entries()) {
    const address = `127.0.1.${i + 1}`
    await pour(dialFrom(address, proxy), flood)
    await expect.poll(async () => [flood.name, await count('flood')]).toEqual([flood.name, i + 1])
    dialFrom(address, proxy)
    await expect.poll(async () => count('proxy.limits.flood_ban')).toBe(i + 1)
  }
})

test('HTTP/2: oversized headers and malformed frames are rejected without banning the client', async () => {
  const node = await startServer(NONE_EXEMPT)
  const { proxy } = node.addresses
  const count = async (limit: string) =>
    metricOf(node, `piko_limits_exceeded_total{limit="${limit}"}`)
  const cookies = (length: number) =>
    Array.from({ length }, (): Http2Field => ['cookie', 'c'.repeat(4_000)])
  const get = (id: number, cookieCount: number) => [
    frames.head(id, http2Head('GET', '/'), { end: true, continues: true }),
    ...cookies(cookieCount).map((one) => frames.continuation(id, [one], { continues: true })),
    frames.continuation(id, []),
  ]
  const fullJar = await dialHttp2(proxy)
  fullJar.send(...get(1, 180))
  expect((await fullJar.responseTo(1)).outcome).toBe('goaway 11')
  const broken = await Promise.all(Array.from({ length: 30 }, async () => dialHttp2(proxy)))
  for (const client of broken) client.send(frames.data(5, 'of no stream'))
  await Promise.all(broken.map(async (client) => client.responseTo(5)))
  const page = await dialHttp2(proxy)
  onTestFinished(() => void page.socket.destroy())
  const ids = Array.from({ length: 150 }, (_, i) => 2 * i + 1)
  for (const id of ids) page.send(...get(id, 20))
  const responses = await Promise.all(ids.map(async (id) => page.responseTo(id)))
  expect(responses.map(({ outcome }) => outcome)).toEqual(ids.map(() => '431'))
  await expect.poll(async () => count('proxy.http.max_header_bytes')).toBe(1 + ids.length)
  const later = await dialHttp2(proxy)
  onTestFinished(() => void later.socket.destroy())
  later.send(frames.head(1, http2Head('GET', '/'), { end: true }))
  expect((await later.responseTo(1)).outcome).toBe('502')
  expect([await count('flood'), await count('proxy.limits.flood_ban')]).toEqual([0, 0])
})

test('HTTP/2: a DATA frame on a stream that was never opened closes the connection', async () => {
  const node = await startServer()
  const client = await dialHttp2(node.addresses.proxy)
  const closed = new Promise((resolve) => client.socket.once('close', resolve))
  client.send(frames.data(5, 'of a stream that was never opened'))
  await closed
  expect(node.log.fieldsOf('request refused')).toMatchObject([
    { reason: 'malformed http/2 frames' },
  ])
})

test('HTTP/2: the node fully closes an idle connection that the client leaves half-open', async () => {
  const node = await startServer(['--proxy.http.idle-timeout', '1ms'])
  const client = connect({
    port: node.addresses.proxy.port,
    host: '127.0.0.1',
    allowHalfOpen: true,
  })
  onTestFinished(() => void client.destroy())
  client.write(openingOf({ name: '', first: Buffer.of(), next: () => Buffer.of() }))
  client.on('error', () => {}).resume()
  const closed = new Promise((resolve) => client.once('close', resolve))
  const ended = new Promise((resolve) => client.once('end', resolve))
  await ended
  // Writes find out that the node has closed its side as well.
  const write = setInterval(() => client.write('x'), 50)
  await closed
  clearInterval(write)
  expect(client.writableEnded).toBe(false)
})
