import { expect, test } from 'vitest'
import { AllowList } from '../../net/limits/allow-list.ts'
import { LOOKUPS_MAX, NetworkDialer } from './network-dialer.ts'

/** A dialer whose look-ups end when the test says so. */
function dialerOf(...entries) {
  const lookups = []
  const resolve = async (name) => new Promise((found, fail) => lookups.push({ name, found, fail }))
  const dialer = new NetworkDialer(new AllowList(entries), resolve)
  const dial = async (host, port = 22) =>
    new Promise((done) => dialer.dial({ host, port }, {}, done))
  return { lookups, dial }
}

test('NetworkDialer: a name that no entry could permit is not resolved', async () => {
  const { lookups, dial } = dialerOf('db.test:22', '192.0.2.0/24:80')
  expect(await dial('other.test')).toMatchObject({ code: 'forbidden' })
  expect(lookups).toEqual([])
})

test('NetworkDialer: a client learns only of listed names that they are unknown', async () => {
  const { lookups, dial } = dialerOf('db.test:22', '192.0.2.0/24:22')
  const outcomes = Promise.all([dial('db.test'), dial('other.test')])
  for (const { fail } of lookups) fail(Object.assign(new Error('none'), { code: 'ENOTFOUND' }))
  expect(await outcomes).toMatchObject([{ code: 'ENOTFOUND' }, { code: 'forbidden' }])
})

test('NetworkDialer: dials share the look-up of a name, and look-ups have a limit', async () => {
  const { lookups, dial } = dialerOf('*.test:22')
  const waiting = Array.from({ length: 2 * LOOKUPS_MAX }, async (_, i) =>
    dial(`h${i % LOOKUPS_MAX}.test`),
  )
  expect((await dial('more.test')).message).toContain('too many names')
  expect(lookups).toHaveLength(LOOKUPS_MAX)
  for (const { found } of lookups) found([])
  await Promise.all(waiting)
  void dial('more.test')
  expect(lookups.at(-1).name).toBe('more.test')
})
