import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { boundPort, listenError, listenTcpAndUdp } from './listen.ts'

async function bindUdp(address) {
  const socket = createSocket('udp4')
  onTestFinished(() => socket.close())
  await once(socket.bind(address.port, address.host), 'listening').catch((error) => {
    throw listenError(address, 'test', error)
  })
}

/** Listens on port 0 while another socket takes the UDP port of the first `count` attempts. */
function listenWithConflicts(count) {
  const server = createServer()
  onTestFinished(() => server.close())
  const ports = []
  const bound = listenTcpAndUdp(server, { host: '127.0.0.1', port: 0 }, 'test', async (address) => {
    if (ports.push(address.port) <= count) await bindUdp(address)
    await bindUdp(address)
  })
  return { server, ports, bound }
}

test('port 0 is retried if the TCP port that the kernel chose is in use for UDP', async () => {
  const { server, ports, bound } = listenWithConflicts(2)
  expect(await bound).toEqual({ host: '127.0.0.1', port: boundPort(server) })
  expect(ports.slice(2).at(-1)).toBe(boundPort(server))
})

test('the retries are limited, and a failure leaves no TCP port open', async () => {
  const { server, bound } = listenWithConflicts(Infinity)
  await expect(bound).rejects.toThrow('is already in use')
  expect(server.listening).toBe(false)
})
