import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import type { HostPort } from '../../src/std/host-port.ts'
import { metricOf } from '../support/cluster.ts'
import { http2Floods, openingOf } from '../support/http2-floods.ts'
import type { Http2Flood } from '../support/http2-floods.ts'
import { frames } from '../support/http2-frames.ts'
import { dialHttp2 } from '../support/http2-wire.ts'
import { HttpService } from '../support/http-service.ts'
import { startAgent, startServer } from '../support/piko.ts'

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

test('HTTP/2: a flood ends its connection, is counted, and bans its address', async () => {
  const service = await HttpService.start((_request, response) => void response.end())
  onTestFinished(async () => service.close())
  const node = await startServer(NONE_EXEMPT)
  const { proxy, upstream } = node.addresses
  await startAgent(upstream, service)
  await node.log.logged('upstream connected')
  const count = async (limit: string) =>
    metricOf(node, `piko_limits_exceeded_total{limit="${limit}"}`)
  const sudden = http2Floods().filter(({ isSlow }) => isSlow !== true)
  for (const [i, flood] of sudden.entries()) {
    const address = `127.0.1.${i + 1}`
    await pour(dialFrom(address, proxy), flood)
    await expect.poll(async () => [flood.name, await count('flood')]).toEqual([flood.name, i + 1])
    dialFrom(address, proxy)
    await expect.poll(async () => count('proxy.limits.flood_ban')).toBe(i + 1)
  }
})

test('HTTP/2: a connection whose frames node:http2 refuses without a word is closed', async () => {
  const node = await startServer()
  const client = await dialHttp2(node.addresses.proxy)
  const closed = new Promise((resolve) => client.socket.once('close', resolve))
  client.send(frames.data(5, 'of a stream that was never opened'))
  await closed
  expect(node.log.fieldsOf('request refused')).toMatchObject([
    { reason: 'malformed http/2 frames' },
  ])
})

test('HTTP/2: the node closes a connection that its client leaves open', async () => {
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
