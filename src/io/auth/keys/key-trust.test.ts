import { expect, onTestFinished, test, vi } from 'vitest'
import { KEY_SETTLE_MS, KeyTrust } from './key-trust.ts'

const keysOf = (fingerprints: string, url = '', issuer = '') => ({
  source: { keys: fingerprints.split('').map((fingerprint) => ({ fingerprint })) },
  url,
  issuer,
})

test.each([
  ['the same static keys', keysOf('ab'), keysOf('ba'), ''],
  ['one static key less', keysOf('ab'), keysOf('bc'), 'a'],
  ['the same key set, not loaded yet', keysOf('ab', 'x'), keysOf('', 'x'), ''],
  ['another key set with one of the keys', keysOf('ab', 'x'), keysOf('a', 'y'), 'b'],
  ['a key set that never loads instead of static keys', keysOf('ab'), keysOf('', 'x'), 'ab'],
  ['a static key instead of a key set', keysOf('ab', 'x'), keysOf('b'), 'a'],
  ['another issuer', keysOf('ab', '', 'one'), keysOf('ab', '', 'two'), 'ab'],
  ['no issuer', keysOf('ab', '', 'one'), keysOf('ab'), ''],
])('KeyTrust: a tenant is updated to %s', (_name, before, after, withdrawn) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const onWithdrawn = vi.fn<() => void>()
  const trust = new KeyTrust(before, onWithdrawn)
  const leases = { a: trust.getLease('a'), b: trust.getLease('b') }
  trust.update(after)
  vi.advanceTimersByTime(KEY_SETTLE_MS)
  expect(['a', 'b'].filter((name) => leases[name].isWithdrawn).join('')).toBe(withdrawn)
  expect(onWithdrawn).toHaveBeenCalledTimes(withdrawn === '' ? 0 : 1)
})

test('KeyTrust: a key that is added again admits new grants, but does not restore old ones', () => {
  const trust = new KeyTrust(keysOf('a'), () => {})
  const lease = trust.getLease('a')
  trust.update(keysOf('b'))
  trust.update(keysOf('a'))
  expect([lease.isWithdrawn, trust.getLease('a').isWithdrawn]).toEqual([true, false])
})
