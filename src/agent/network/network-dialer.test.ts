import { expect, test } from 'vitest'
import { AllowList } from '../../net/limits/allow-list.ts'
import { SocketDialer } from '../../net/socket/socket-dialer.ts'
import { NetworkDialer } from './network-dialer.ts'

/** A dialer whose look-ups end when the test says so. */
function dialerOf(...entries) {
  const lookups = []
  const resolverOf = (kind) => ({
    resolve: (name, caller, answer) => {
      const lookup = { kind, name, caller, answer, isCancelled: false }
      lookups.push(lookup)
      return () => (lookup.isCancelled = true)
    },
  })
  const resolvers = { listed: resolverOf('listed'), chosen: resolverOf('chosen') }
  const allowed = new AllowList(entries)
  const begin = (host, caller, done) =>
    new NetworkDialer(new SocketDialer(), { allowed, resolvers, caller }).dial(
      { host, port: 22 },
      {},
      done,
    )
  const dial = async (host, caller = '192.0.2.9') =>
    new Promise((done) => begin(host, caller, done))
  return { lookups, begin, dial }
}

test('NetworkDialer: a name that no entry could permit is not resolved', async () => {
  const { lookups, dial } = dialerOf('db.test:22', '192.0.2.0/24:80')
  expect(await dial('other.test')).toMatchObject({ code: 'forbidden' })
  expect(lookups).toEqual([])
})

test('NetworkDialer: a client learns only of listed names that they are unknown', async () => {
  const { lookups, dial } = dialerOf('db.test:22', '192.0.2.0/24:22')
  const outcomes = Promise.all([dial('db.test'), dial('other.test')])
  for (const { answer } of lookups) answer(Object.assign(new Error('none'), { code: 'ENOTFOUND' }))
  expect(await outcomes).toMatchObject([{ code: 'ENOTFOUND' }, { code: 'forbidden' }])
})

test('NetworkDialer: a name counts for its caller, unless the list has this very name', () => {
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

test('NetworkDialer: a dial that is cancelled cancels its look-up', () => {
  const { lookups, begin } = dialerOf('*.test:22')
  begin('a.test', '192.0.2.9', () => expect.unreachable())()
  expect(lookups).toMatchObject([{ isCancelled: true }])
})
