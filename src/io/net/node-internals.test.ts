import { once } from 'node:events'
import { fstatSync } from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { connect, createServer, Socket } from 'node:net'
import { constants } from 'node:os'
import { Duplex } from 'node:stream'
import tls from 'node:tls'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, onTestFinished, test, vi } from 'vitest'

/*
 * Checks each undocumented part of Node that Piko uses. Most callers fall back silently if one is
 * missing, so a new Node release could otherwise disable a safeguard unnoticed.
 */

const isWindows = process.platform === 'win32'
/** A pre-shared key saves creating a certificate. */
const PSK = Buffer.alloc(32, 1)

async function connectPair(protocol: 'tcp' | 'tls') {
  const server = protocol === 'tcp' ? createServer() : tls.createServer({ pskCallback: () => PSK })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = { host: '127.0.0.1', port: server.address().port }
  const client =
    protocol === 'tcp'
      ? connect(address)
      : tls.connect({
          ...address,
          pskCallback: () => ({ psk: PSK, identity: 'test' }),
          checkServerIdentity: () => undefined,
        })
  const [[tcpSocket], [accepted]] = await Promise.all([
    once(server, 'connection'),
    once(server, protocol === 'tcp' ? 'connection' : 'secureConnection'),
    once(client, protocol === 'tcp' ? 'connect' : 'secureConnect'),
  ])
  onTestFinished(() => {
    for (const socket of [client, accepted]) socket.on('error', () => {}).destroy()
    server.close()
  })
  return { client, accepted, tcpSocket }
}

const PROTOCOLS = ['tcp', 'tls'] as const

// descriptor-reserve.ts, detect-resets.ts
test.skipIf(isWindows).each(PROTOCOLS)('%s: _handle.fd is the descriptor', async (protocol) => {
  const { accepted } = await connectPair(protocol)
  expect(fstatSync(accepted._handle.fd).isSocket()).toBe(true)
})

// queued-bytes.ts
test.skipIf(isWindows).each(PROTOCOLS)(
  '%s: _handle.writeQueueSize counts the bytes that the kernel has not accepted',
  async (protocol) => {
    const { client, accepted } = await connectPair(protocol)
    const written = new Promise((resolve) => client.write(Buffer.alloc(32 * 1024 * 1024), resolve))
    await expect.poll(() => client._handle.writeQueueSize).toBeGreaterThan(0)
    accepted.resume()
    await written
    expect(client._handle.writeQueueSize).toBe(0)
  },
)

// underlying-socket.ts
test('_parent of an accepted TLS socket is its TCP socket', async () => {
  const { accepted, tcpSocket } = await connectPair('tls')
  expect(accepted._parent).toBe(tcpSocket)
  expect(tcpSocket._parent).toBeNull()
})

// detect-resets.ts
test.runIf(process.platform === 'linux')(
  '_handle._parent of a TLS socket is the TCP handle, which reports whether it is reading',
  async () => {
    const { client, accepted } = await connectPair('tls')
    client.write('a')
    await once(accepted, 'data')
    const tcpHandle = accepted._handle._parent
    expect(tcpHandle.reading).toBe(true)
    expect(tcpHandle.readStart()).toBe(-constants.errno.EALREADY)
    expect([tcpHandle.readStop(), tcpHandle.readStart()]).toEqual([0, 0])
  },
)

// detect-resets.ts, pooled-socket.ts, reset-on-destroy.ts
test.each(PROTOCOLS)('%s: Node calls the methods that Piko replaces', async (protocol) => {
  const { client, accepted } = await connectPair(protocol)
  const names = ['_write', '_writev', '_final', 'push', 'read', 'destroy']
  for (const name of names) client[name] = vi.fn(client[name])
  accepted.resume()
  client.resume().write('a')
  client.cork()
  client.write('b')
  client.end('c')
  await once(client, 'close')
  expect(names.filter((name) => client[name].mock.calls.length === 0)).toEqual([])
  expect(client.push.mock.lastCall).toEqual([null])
})

// tickless-io.ts
test('_readableState.readingMore suppresses the read-ahead after a chunk', async () => {
  const countReads = async (isSuppressed: boolean) => {
    const socket = new Socket().on('data', () => {})
    await new Promise(setImmediate)
    expect(socket._readableState.readingMore).toBe(false)
    socket._readableState.readingMore = isSuppressed
    const read = vi.spyOn(socket, 'read')
    socket.push('a')
    await new Promise(setImmediate)
    socket.destroy()
    return read.mock.calls.length
  }
  expect(await countReads(false)).toBeGreaterThan(0)
  expect(await countReads(true)).toBe(0)
})

// pending-read-check.ts
test('a TLS handle inherits hasPendingRead, so an own property can hide it', async ({ skip }) => {
  skip(Number.parseInt(process.versions.node) < 26, 'needs Node 26')
  const { client } = await connectPair('tls')
  expect(client._handle.hasPendingRead()).toBeTypeOf('boolean')
  expect(Object.hasOwn(client._handle, 'hasPendingRead')).toBe(false)
})

// http-server-adapter.ts
test('node:http sets _paused on a socket while it holds back pipelined requests', async () => {
  const socket = new Duplex({ read() {}, write() {} })
  const server = createHttpServer()
  server.once('request', (_, response) => response.write(Buffer.alloc(1024 * 1024)))
  server.emit('connection', socket)
  onTestFinished(() => void socket.destroy())
  const request = async () => {
    const requested = once(server, 'request')
    socket.push('GET / HTTP/1.1\r\nHost: a\r\n\r\n')
    await requested
    return socket._paused
  }
  expect([await request(), await request()]).toEqual([false, true])
})

// http-server-adapter.ts
test('_httpMessage of a socket is its current node:http response', async () => {
  const socket = new Duplex({ read() {}, write() {} })
  const server = createHttpServer()
  server.emit('connection', socket)
  onTestFinished(() => void socket.destroy())
  socket.push('HEAD / HTTP/1.1\r\nHost: a\r\n\r\n')
  const [request] = await once(server, 'request')
  expect(socket._httpMessage.req).toBe(request)
})

// http-server-adapter.ts
test('node:http calls destroySoon after the last response on a socket', async () => {
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() })
  socket.destroySoon = vi.fn()
  createHttpServer((_, response) => response.end()).emit('connection', socket)
  onTestFinished(() => void socket.destroy())
  socket.push('GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n')
  await expect.poll(() => socket.destroySoon).toHaveBeenCalled()
})

// listen.ts
test.each([true, false])('a server exposes allowHalfOpen: %s', (allowHalfOpen) => {
  expect(createServer({ allowHalfOpen }).allowHalfOpen).toBe(allowHalfOpen)
  expect(tls.createServer({ allowHalfOpen }).allowHalfOpen).toBe(allowHalfOpen)
})

// young-generation-gc.ts
test('--expose-gc takes effect at run time, in a new context', () => {
  setFlagsFromString('--expose-gc')
  expect(runInNewContext('gc')({ type: 'minor' })).toBeUndefined()
})
