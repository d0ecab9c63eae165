import { once } from 'node:events'
import { expect, test } from 'vitest'
import { dial } from '#sdk/index.ts'
import type { ClientLogger } from '#sdk/index.ts'
import { ENDPOINT } from '../../support/piko/piko.ts'
import { fetchEndpoint, startListener, startNode, startServing } from '../../support/piko/sdk.ts'
import { uncaughtErrors } from '../../support/runner/uncaught-errors.ts'

/** Exceptions in callbacks of the program: they surface as uncaught, and do not affect Piko. */

const OK = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi'

const BUG = new Error('a bug of the program')

function fail(): never {
  throw BUG
}

test('when the logger throws, the listener still opens one tunnel, serves and closes', async () => {
  const errors = uncaughtErrors()
  const { node, url } = await startNode()
  const logger: ClientLogger = { debug: fail, info: fail, warn: fail, error: fail }
  const listener = await startListener(url, { logger })
  listener.on('connection', (connection) => connection.end(OK))
  expect(await (await fetchEndpoint(node)).text()).toBe('hi')
  await listener.close()
  await node.log.logged('upstream disconnected')
  expect(node.log.count('upstream connected')).toBe(1)
  expect(new Set(errors)).toEqual(new Set([BUG]))
})

test('when onStatus throws, listen still resolves, and each exception is reported as uncaught once', async () => {
  const errors = uncaughtErrors()
  const { node, url } = await startNode()
  const statuses: string[] = []
  const listener = await startListener(url, {
    onStatus: (status) => {
      statuses.push(status)
      fail()
    },
  })
  await new Promise(setImmediate)
  expect([statuses, errors]).toEqual([['connected'], [BUG]])
  await listener.close()
  await new Promise(setImmediate)
  expect([statuses, errors]).toEqual([
    ['connected', 'closed'],
    [BUG, BUG],
  ])
  expect(node.log.count('upstream connected')).toBe(1)
})

test('when a "connected" handler throws, the listener still serves after a reconnect', async () => {
  const errors = uncaughtErrors()
  const { node, url } = await startNode()
  const listener = await startListener(url, { backoff: { minMs: 10, maxMs: 20 } })
  listener.on('connection', (connection) => connection.end(OK))
  const handled = new Promise<void>((resolve) => {
    listener.on('connected', () => {
      resolve()
      fail()
    })
  })
  const { port } = node.addresses.upstream
  await node.stop()
  const next = await startNode(['--upstream.bind-addr', `127.0.0.1:${port}`])
  await handled
  expect(await (await fetchEndpoint(next.node)).text()).toBe('hi')
  expect(errors).toEqual([BUG])
  expect(next.node.log.count('upstream connected')).toBe(1)
})

test('when a "connection" handler throws, that client is reset and later ones are served', async () => {
  const errors = uncaughtErrors()
  const { node, url } = await startNode(['--proxy.hold', '0s'])
  const listener = await startListener(url)
  listener.on('connection', fail)
  expect((await fetchEndpoint(node, '/', { method: 'POST', body: 'x' })).status).toBe(502)
  listener.off('connection', fail).on('connection', (connection) => connection.end(OK))
  expect((await fetchEndpoint(node)).status).toBe(200)
  expect(new Set(errors)).toEqual(new Set([BUG]))
})

test('when a "data" handler throws, only that connection is closed', async () => {
  const errors = uncaughtErrors()
  const { node, url, dialUrl } = await startNode()
  const listener = await startListener(url)
  listener.on('connection', (connection) => {
    connection.on('data', (bytes: Buffer) => {
      if (bytes.toString() === 'bad') fail()
      connection.write(bytes)
    })
  })
  const [good, bad] = await Promise.all([
    dial(ENDPOINT, { url: dialUrl }),
    dial(ENDPOINT, { url: dialUrl }),
  ])
  const closed = new Promise((resolve) => bad.on('error', () => {}).once('close', resolve))
  bad.write('bad')
  await closed
  good.write('still here')
  expect(String((await once(good, 'data'))[0])).toBe('still here')
  good.destroy()
  expect(errors).toEqual([BUG])
  expect(node.log.count('upstream disconnected')).toBe(0)
})

test('when a write callback throws, only that connection is closed', async () => {
  const errors = uncaughtErrors()
  const { node, url, dialUrl } = await startNode()
  const listener = await startListener(url)
  listener.on('connection', (connection) => {
    // More than a window, so that the callback waits for credit of the peer.
    connection.write(Buffer.alloc(4 * 1024 * 1024), fail)
  })
  const client = await dial(ENDPOINT, { url: dialUrl })
  client.on('error', () => {}).resume()
  await new Promise((resolve) => client.once('close', resolve))
  expect(errors).toEqual([BUG])
  expect(node.log.count('upstream disconnected')).toBe(0)
})

test('when onError throws, the client still gets a 500', async () => {
  const errors = uncaughtErrors()
  const { node, url } = await startNode()
  await startServing(url, fail, { onError: fail })
  expect((await fetchEndpoint(node)).status).toBe(500)
  expect(errors).toEqual([BUG])
})
