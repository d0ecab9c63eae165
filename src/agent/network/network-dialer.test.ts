import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { SocketDialer } from '#io/net/socket/socket-dialer.ts'
import { NetworkDialer } from './network-dialer.ts'
import { NetworkGate } from './network-gate.ts'

/** Creates a dialer whose lookups are completed manually by the test. */
function dialerOf(...entries) {
  const lookups = []
  const resolverOf = (kind) => ({
    resolve: (name, caller, answer) => {
      const lookup = { kind, name, caller, answer, isCancelled: false }
      lookups.push(lookup)
      return () => (lookup.isCancelled = true)
    },
  })
  const resolvers = {
    exactNameResolver: resolverOf('listed'),
    otherNameResolver: resolverOf('chosen'),
  }
  const gate = new NetworkGate(
    { allow: entries },
    { onRevoked() {}, onExpired() {}, onChanged() {} },
  )
  const begin = (host, caller, done, port = 22) =>
    new NetworkDialer(new SocketDialer(), { gate, resolvers, caller }).dial(
      { host, port },
      {},
      done,
    )
  const dial = async (host, caller = '192.0.2.9') =>
    new Promise((done) => begin(host, caller, done))
  return { gate, lookups, begin, dial }
}

test('NetworkDialer: does not resolve a name that no allowlist entry could match', async () => {
  const { lookups, dial } = dialerOf('db.test:22', '192.0.2.0/24:80')
  expect(await dial('other.test')).toMatchObject({ code: 'forbidden' })
  expect(lookups).toEqual([])
})

test('NetworkDialer: reports a DNS failure to the client only for allowlisted names', async () => {
  const { lookups, dial } = dialerOf('db.test:22', '192.0.2.0/24:22')
  const outcomes = Promise.all([dial('db.test'), dial('other.test')])
  for (const { answer } of lookups) answer(Object.assign(new Error('none'), { code: 'ENOTFOUND' }))
  expect(await outcomes).toMatchObject([{ code: 'ENOTFOUND' }, { code: 'forbidden' }])
})

test("NetworkDialer: a lookup counts against the caller's quota unless the exact name is allowlisted", () => {
  const { lookups, dial } = dialerOf('db.test:22', 'web.test:80', '*.test:22')
  void dial('db.test')
  void dial('web.test')
  void dial('a.test', '2001:db8::7 as alice')
  void dial('b.test', 'service acme-db')
  expect(lookups).toMatchObject([
    { kind: 'listed', caller: 'db.test' },
    { kind: 'chosen', caller: '192.0.2.9' },
    { kind: 'chosen', caller: '2001:db8::/64 as alice' },
    { kind: 'chosen', caller: 'service acme-db' },
  ])
})

test('NetworkDialer: cancelling a dial cancels its DNS lookup', () => {
  const { lookups, begin } = dialerOf('*.test:22')
  begin('a.test', '192.0.2.9', () => expect.unreachable())()
  expect(lookups).toMatchObject([{ isCancelled: true }])
})

test.each(['looked up', 'dialled'])(
  'NetworkDialer: denies a target that is removed from the allowlist while it is %s',
  async (step) => {
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')
    onTestFinished(() => void server.close())
    const { port } = server.address()
    const { gate, lookups, begin } = dialerOf('127.0.0.1:*')
    const outcome = new Promise((done) => begin('db.test', '192.0.2.9', done, port))
    const steps = [
      () => gate.replace({ allow: ['192.0.2.1:22'] }),
      () => lookups[0].answer([{ address: '127.0.0.1', family: 4 }]),
    ]
    for (const next of step === 'dialled' ? steps.toReversed() : steps) next()
    expect(await outcome).toMatchObject({ code: 'forbidden' })
  },
)
