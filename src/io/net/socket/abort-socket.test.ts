import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { connect as connectTls, createServer as createTlsServer } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { readCertificate, TestCa } from '#test/support/tls/certificates.ts'
import { abortSocket } from './abort-socket.ts'

async function pair(): Promise<{ socket: Socket; peer: Socket }> {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const accepted = once(server, 'connection') as Promise<[Socket]>
  const socket = connect({ host: '127.0.0.1', port, allowHalfOpen: true })
  const [peer] = await accepted
  await once(socket, 'connect')
  return { socket, peer }
}

test('the peer of an aborted socket sees a reset', async () => {
  const { socket, peer } = await pair()
  const failed = once(peer, 'error') as Promise<[NodeJS.ErrnoException]>
  peer.resume()
  abortSocket(socket)
  expect((await failed)[0].code).toBe('ECONNRESET')
})

test.each([
  ['has just ended', (socket: Socket) => void socket.end()],
  ['ends after pending writes', (socket: Socket) => void socket.end('last words')],
])('abortSocket: closes a socket that %s', async (_name, end) => {
  const { socket } = await pair()
  end(socket)
  abortSocket(socket)
  await once(socket, 'close')
  expect(socket.destroyed).toBe(true)
})

test('abortSocket: closes the TCP socket of a TLS socket that has just ended', async () => {
  const server = createTlsServer(readCertificate(new TestCa().issue()))
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const peer = connectTls({ host: '127.0.0.1', port, rejectUnauthorized: false })
  peer.on('error', () => {}).write('hello')
  const [[tcpSocket], [socket]] = await Promise.all([
    once(server, 'connection'),
    once(server, 'secureConnection'),
  ])
  await once(socket, 'data')
  socket.on('error', () => {}).end()
  await new Promise((resolve) => process.nextTick(resolve))
  abortSocket(socket)
  await once(tcpSocket, 'close')
  expect(tcpSocket.destroyed).toBe(true)
})

test('closes a socket that is still connecting', async () => {
  const { port } = (await pair()).peer.address() as AddressInfo
  const socket = connect({ host: '127.0.0.1', port })
  socket.end()
  abortSocket(socket)
  await once(socket, 'close')
  expect(socket.destroyed).toBe(true)
})
