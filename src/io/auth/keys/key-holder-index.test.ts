import { expect, test } from 'vitest'
import { type KeyHolder, KeyHolderIndex } from './key-holder-index.ts'

const sourceOf = (...fingerprints: string[]) => ({
  version: 0,
  keys: fingerprints.map((fingerprint) => ({ fingerprint })),
})

function holder(name: string, source, { audience = '', issuer = '', endpoint = '' } = {}) {
  const kind = name.endsWith('.auth') ? 'port' : 'tenant'
  const auth = { audience, issuer, jwks: { endpoint } }
  return { kind, name, auth, source, isFixed: false } as KeyHolder
}

const list = (keys: KeyHolderIndex) =>
  Array.from(keys.list(), ({ tenantIds, ports }) => [...tenantIds, ...ports].join())

test('agrees with a pairwise comparison after every change', () => {
  let seed = 1
  const pick = <T>(...values: T[]) => values[(seed = (seed * 48_271) % 0x7fff_ffff) % values.length]
  const overlap = (a: string, b: string) => a === '' || b === '' || a === b
  const conflict = (a: KeyHolder, b: KeyHolder) =>
    a !== b &&
    a.source.keys[0].fingerprint === b.source.keys[0].fingerprint &&
    overlap(a.auth.audience, b.auth.audience) &&
    overlap(a.auth.issuer, b.auth.issuer)
  const [keys, model] = [new KeyHolderIndex(), new Map<string, KeyHolder>()]
  for (let step = 0; step < 2_000; step++) {
    const name = pick('a', 'b', 'c', 'd', 'proxy.auth', 'upstream.auth')
    const claims = { audience: pick('', 'x', 'y'), issuer: pick('', 'x', 'y') }
    const changed = holder(name, sourceOf(pick('k1', 'k2')), claims)
    if (pick(true, false, false)) {
      keys.delete(changed.kind, name)
      model.delete(name)
    } else {
      keys.set(changed)
      model.set(name, changed)
    }
    const all = [...model.values()]
    const tenants = all.filter(({ kind }) => kind === 'tenant')
    const sharing = tenants.filter((tenant) => all.some((other) => conflict(tenant, other)))
    expect(tenants.filter((tenant) => keys.find(tenant.name))).toEqual(sharing)
    const shared = new Set(sharing.map(({ source }) => source.keys[0].fingerprint))
    expect(list(keys)).toHaveLength(shared.size)
  }
})

test('follows key files and key sets, and compares key sets by URL before they load', () => {
  const [keys, keySet] = [new KeyHolderIndex(), sourceOf()]
  const endpoint = 'https://idp.example.com/keys'
  keys.set(holder('a', keySet, { endpoint }))
  keys.set(holder('b', keySet, { endpoint }))
  keys.set(holder('c', sourceOf('k1')))
  expect(list(keys)).toEqual(['a,b'])
  keys.delete('tenant', 'a')
  Object.assign(keySet, sourceOf('k1'), { version: 1 })
  expect(list(keys)).toEqual(['b,c'])
  Object.assign(keySet, sourceOf('k2'), { version: 2 })
  expect(list(keys)).toEqual([])
})

test('a change and a query do not visit the other tenants', () => {
  const keys = new KeyHolderIndex()
  let visits = 0
  for (let i = 0; i < 1_000; i++) {
    const { auth, ...rest } = holder(`t${i}`, sourceOf('k'), { issuer: i % 2 ? `i${i}` : 'same' })
    const getAuth = () => (visits++, auth)
    keys.set(Object.defineProperty({ ...rest, auth, isFixed: true }, 'auth', { get: getAuth }))
    keys.find(`t${i}`)
    list(keys)
  }
  expect([...keys.list()]).toMatchObject([{ tenantCount: 500, tenantIds: { length: 5 } }])
  expect(visits).toBeLessThan(10_000)
})
