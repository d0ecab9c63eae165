import type { LookupAddress } from 'node:dns'
import { Socket } from 'node:net'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { isDialFailure } from './dial-failure.ts'
import { SocketDialer } from './socket-dialer.ts'

/** A fake network in which the test decides when each attempt connects. */
class Network {
  /** Addresses in the order of the attempts. */
  readonly tried: string[] = []
  readonly outcomes: (Socket | Error)[] = []
  readonly dialer: SocketDialer
  private readonly sockets = new Map<string, Socket>()

  constructor(addresses: readonly string[]) {
    const found = addresses.map<LookupAddress>((address) => ({
      address,
      family: address.includes(':') ? 6 : 4,
    }))
    this.dialer = new SocketDialer({
      lookup: (_host, done) => done(null, found),
      connect: (options) => {
        const socket = new Socket()
        const address = options.host as string
        this.tried.push(address)
        this.sockets.set(address, socket)
        return socket
      },
    })
  }

  dial(): () => void {
    const target = { host: 'service.example', port: 80 }
    return this.dialer.dial(target, {}, (outcome) => this.outcomes.push(outcome))
  }

  at(address: string): Socket {
    return this.sockets.get(address) as Socket
  }

  connect(address: string): void {
    this.at(address).emit('connect')
  }

  async fail(address: string): Promise<void> {
    const error = Object.assign(new Error(`connect ECONNREFUSED ${address}`), {
      syscall: 'connect',
      code: 'ECONNREFUSED',
    })
    this.at(address).destroy(error)
    await vi.advanceTimersByTimeAsync(0)
  }
}

beforeEach(() => {
  vi.useFakeTimers()
})

afterEach(() => {
  vi.useRealTimers()
})

test('connects to the second address when the first is dead and the RTT is 300 ms', () => {
  const network = new Network(['192.0.2.1', '192.0.2.2'])
  network.dial()
  vi.advanceTimersByTime(250)
  expect(network.tried).toEqual(['192.0.2.1', '192.0.2.2'])
  vi.advanceTimersByTime(300)
  network.connect('192.0.2.2')
  expect(network.outcomes).toEqual([network.at('192.0.2.2')])
  expect(network.at('192.0.2.1').destroyed).toBe(true)
})

test('a connection attempt continues after the next attempt starts, and is used if it connects first', () => {
  const network = new Network(['192.0.2.1', '192.0.2.2'])
  network.dial()
  vi.advanceTimersByTime(900)
  network.connect('192.0.2.1')
  expect(network.outcomes).toEqual([network.at('192.0.2.1')])
  expect(network.at('192.0.2.2').destroyed).toBe(true)
})

test('the delay between connection attempts increases with each attempt', () => {
  const network = new Network(['192.0.2.1', '192.0.2.2', '192.0.2.3'])
  network.dial()
  vi.advanceTimersByTime(250 + 374)
  expect(network.tried).toHaveLength(2)
  vi.advanceTimersByTime(1)
  expect(network.tried).toHaveLength(3)
})

test('a failed connection attempt starts the next attempt immediately', async () => {
  const network = new Network(['192.0.2.1', '192.0.2.2'])
  network.dial()
  await network.fail('192.0.2.1')
  expect(network.tried).toEqual(['192.0.2.1', '192.0.2.2'])
})

test.each([
  ['IPv6', ['2001:db8::1', '2001:db8::2', '192.0.2.1'], '192.0.2.1'],
  ['IPv4', ['192.0.2.1', '192.0.2.2', '2001:db8::1'], '2001:db8::1'],
])('with %s broken, the other address family is tried second', (_family, addresses, live) => {
  const network = new Network(addresses)
  network.dial()
  vi.advanceTimersByTime(250)
  expect(network.tried).toEqual([addresses[0], live])
  network.connect(live)
  expect(network.outcomes).toEqual([network.at(live)])
})

test('an address that failed to connect is tried last in the next dial', () => {
  const network = new Network(['192.0.2.1', '192.0.2.2'])
  network.dial()
  vi.advanceTimersByTime(250)
  network.connect('192.0.2.2')
  network.tried.length = 0
  network.dial()
  vi.advanceTimersByTime(250)
  expect(network.tried).toEqual(['192.0.2.2', '192.0.2.1'])
  network.connect('192.0.2.1')
  network.tried.length = 0
  network.dial()
  expect(network.tried).toEqual(['192.0.2.1'])
})

test('when all addresses fail, the dial reports one failure that contains every error', async () => {
  const network = new Network(['192.0.2.1', '192.0.2.2'])
  network.dial()
  await network.fail('192.0.2.1')
  await network.fail('192.0.2.2')
  expect(network.outcomes).toHaveLength(1)
  expect(network.outcomes[0]).toMatchObject({
    code: 'ECONNREFUSED',
    errors: ['192.0.2.1', '192.0.2.2'].map((address) => ({
      message: `connect ECONNREFUSED ${address}`,
    })),
  })
  expect(isDialFailure(network.outcomes[0])).toBe(true)
})

test('a cancelled dial does not connect and does not call back', () => {
  const network = new Network(['192.0.2.1', '192.0.2.2'])
  const cancel = network.dial()
  cancel()
  vi.advanceTimersByTime(10_000)
  expect(network.tried).toHaveLength(1)
  expect(network.at('192.0.2.1').destroyed).toBe(true)
  expect(network.outcomes).toEqual([])
})

test('SocketDialer: if every address has failed, it starts with the one that failed first', () => {
  const network = new Network(['10.0.0.1', '10.0.0.2'])
  network.dialer.deprioritize('10.0.0.2')
  vi.advanceTimersByTime(1)
  network.dialer.deprioritize('10.0.0.1')
  network.dial()
  expect(network.tried).toEqual(['10.0.0.2'])
})
