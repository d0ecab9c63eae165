import { expect, test } from 'vitest'
import { endpointKey, hostKey, tcpKey, tlsKey } from '#core/routing-table/node.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { MergedKeys } from './merged-keys.ts'

const SHOP = asRouteKey('shop')

/** What a node advertises; the calls that have no effect any more are left out. */
function advertised() {
  const keys = new Map<string, string>()
  const merged = new MergedKeys({
    advertise: (key, value) => void keys.set(key, value),
    withdraw: (key) => void keys.delete(key),
    advertiseEndpoint: (routeKey, count) => void keys.set(routeKey, String(count)),
    advertiseHost: (host, routeKey) => void keys.set(host, routeKey ?? 'none'),
  })
  return { keys, merged }
}

test("MergedKeys: sums an endpoint's upstream counts across workers", () => {
  const { keys, merged } = advertised()
  merged.applyChanges('w1', [{ key: endpointKey(SHOP), value: '2' }])
  merged.applyChanges('w2', [{ key: endpointKey(SHOP), value: '3' }])
  expect(keys.get(SHOP)).toBe('5')
  merged.remove('w1')
  expect(keys.get(SHOP)).toBe('3')
  merged.applyChanges('w2', [{ key: endpointKey(SHOP) }])
  expect(keys.get(SHOP)).toBe('0')
})

test('MergedKeys: keeps advertising a TLS or host key while at least one worker has it', () => {
  const { keys, merged } = advertised()
  for (const worker of ['w1', 'w2']) {
    merged.applyChanges(worker, [
      { key: tlsKey(SHOP), value: 'true' },
      { key: hostKey('a.example'), value: worker },
    ])
  }
  expect([keys.get(tlsKey(SHOP)), keys.get('a.example')]).toEqual(['true', 'w1'])
  merged.remove('w1')
  expect([keys.get(tlsKey(SHOP)), keys.get('a.example')]).toEqual(['true', 'w2'])
  merged.remove('w2')
  expect([keys.get(tlsKey(SHOP)), keys.get('a.example')]).toEqual([undefined, 'none'])
})

test('MergedKeys: advertises an endpoint as TCP-only if every worker that serves it reports it as TCP-only', () => {
  const { keys, merged } = advertised()
  const [mark, count] = [
    { key: tcpKey(SHOP), value: 'true' },
    { key: endpointKey(SHOP), value: '1' },
  ]
  merged.applyChanges('w1', [mark, count])
  expect([...keys.keys()]).toEqual([mark.key, SHOP])
  merged.applyChanges('w2', [count])
  expect(keys.has(mark.key)).toBe(false)
  merged.remove('w2')
  expect(keys.has(mark.key)).toBe(true)
  merged.remove('w1')
  expect(keys.has(mark.key)).toBe(false)
})

test('MergedKeys: sends a new worker the gossip keys of all other workers', () => {
  const { merged } = advertised()
  merged.applyChanges('w1', [{ key: endpointKey(SHOP), value: '2' }])
  expect([...merged.tableChanges()]).toEqual([
    { type: 'upserted', id: 'w1', key: endpointKey(SHOP), value: '2' },
  ])
})
