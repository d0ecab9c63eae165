import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { dnsQuery, framed, delegated } from '#test/support/tls/dns-queries.ts'
import { skipWithout } from '#test/support/runner/skip-without.ts'
import { CONNECTIONS_MAX, NameServer } from './name-server.ts'

const LOOPBACK = { host: '127.0.0.1', port: 0 }

/** Its timers fire only when the test calls them. */
async function start() {
  const [exceeded, timers] = [[], new Set()]
  const after = (_, run) => {
    timers.add(run)
    return () => timers.delete(run)
  }
  const server = new NameServer((...about) => exceeded.push(about), { after })
  onTestFinished(() => server.close())
  delegated(server.zones)
  const address = await server.listen(LOOPBACK)
  const dial = async (localAddress = '127.0.0.1') => {
    const socket = connect({ ...address, localAddress }).on('error', () => {})
    onTestFinished(() => void socket.destroy())
    await answered(socket)
    return socket
  }
  return { dial, exceeded, timers }
}

async function answered(socket) {
  socket.write(framed(dnsQuery()))
  expect(String((await once(socket, 'data'))[0])).toMatch(/one$/)
}

test('NameServer: at the connection limit, evicts the oldest connection of the client with the most connections', async () => {
  skipWithout('loopback range')
  const { dial, exceeded } = await start()
  const [quiet, oldest] = [await dial('127.0.0.2'), await dial()]
  await Promise.all(Array.from({ length: CONNECTIONS_MAX - 2 }, async () => dial()))
  expect(exceeded).toEqual([])
  const closed = once(oldest, 'close')
  await dial('127.0.0.3')
  expect(exceeded).toEqual([['dns_connections', '127.0.0.1']])
  await closed
  await answered(quiet)
})

test('NameServer: closes a connection after its maximum lifetime even if the client is active', async () => {
  const { dial, timers } = await start()
  const socket = await dial()
  const [deadline] = timers
  await answered(socket)
  expect([...timers]).toEqual([deadline])
  deadline()
  await once(socket, 'close')
})

test('NameServer: does not share its UDP port with another socket', async () => {
  const other = createSocket({ type: 'udp4', reuseAddr: true })
  onTestFinished(() => void other.close())
  await once(other.bind(0, '127.0.0.1'), 'listening')
  const listening = new NameServer(() => {}).listen({ ...LOOPBACK, port: other.address().port })
  await expect(listening).rejects.toThrow(/^acme\.dns port: .* is already in use/)
})
