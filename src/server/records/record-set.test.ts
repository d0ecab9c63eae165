import fc from 'fast-check'
import { expect, test } from 'vitest'
import { DELETIONS_KEPT_MS, RECORD_BYTES_MAX, RecordSet, SET_BYTES_MAX } from './record-set.ts'
import { parseRecord, type SharedRecord, FIRST_KINDS } from './record.ts'

const NOW = 1_000_000

const put = (set: RecordSet, key: string, value: object | undefined, nowMs = NOW) =>
  set.put({ kind: 'tenant', key, nodeId: 'n', value: value as SharedRecord['value'] }, nowMs)

/** Records as nodes write them: few keys and versions, so that many collide. */
const records: fc.Arbitrary<SharedRecord> = fc.record({
  kind: fc.constantFrom(...FIRST_KINDS),
  key: fc.constantFrom('a', 'b', 'c'),
  counter: fc.integer({ min: NOW, max: NOW + 3 }),
  nodeId: fc.constantFrom('n1', 'n2'),
  value: fc.constantFrom(undefined, { x: 1 }, { x: 2 }),
  keptUntilMs: fc.constantFrom(undefined, NOW + 1),
})

test('RecordSet: any order of merges ends with equal sets', () => {
  const shuffled = fc
    .array(records, { maxLength: 30 })
    .chain((all) => fc.tuple(fc.constant(all), fc.shuffledSubarray(all, { minLength: all.length })))
  fc.assert(
    fc.property(shuffled, ([one, other]) => {
      const [first, second] = [new RecordSet(), new RecordSet()]
      for (const record of one) first.merge([record], NOW)
      second.merge(other, NOW)
      second.merge(one, NOW)
      expect(second.digest).toBe(first.digest)
      const contents = (set: RecordSet) =>
        [...set.all()].sort((a, b) => (a.kind + a.key < b.kind + b.key ? -1 : 1))
      expect(contents(second)).toEqual(contents(first))
    }),
  )
})

test('RecordSet: two sets that exchange the buckets that differ become equal', () => {
  fc.assert(
    fc.property(fc.array(records), fc.array(records), (one, other) => {
      const sets = [new RecordSet(), new RecordSet()] as const
      sets[0].merge(one, NOW)
      sets[1].merge(other, NOW)
      for (const [to, from] of [sets, [sets[1], sets[0]] as const]) {
        to.merge(from.pageFor(to.bucketDigests()).records, NOW)
      }
      expect(sets[0].digest).toBe(sets[1].digest)
      expect(sets[0].pageFor(sets[1].bucketDigests())).toEqual({ records: [] })
    }),
  )
})

test('RecordSet: a set of many pages arrives whole', () => {
  const from = new RecordSet()
  for (let i = 0; i < 60; i++) put(from, `key ${i}`, { text: 'x'.repeat(60_000) })
  const to = new RecordSet()
  let pages = 0
  let bucket: number | undefined = 0
  while (bucket !== undefined) {
    const page = from.pageFor([], bucket)
    expect(JSON.stringify(page).length).toBeLessThan(SET_BYTES_MAX)
    to.merge(page.records, NOW)
    bucket = page.nextBucket
    pages += 1
  }
  expect(pages).toBeGreaterThan(1)
  expect(to.digest).toBe(from.digest)
})

test('RecordSet: a value of 64 KiB is taken, and one more byte is refused', () => {
  const set = new RecordSet()
  const length = RECORD_BYTES_MAX - '{"text":""}'.length
  put(set, 'a', { text: 'x'.repeat(length) })
  expect(() => put(set, 'b', { text: 'x'.repeat(length + 1) })).toThrow('65536 are allowed')
  expect(set.size).toBe(1)
})

test('RecordSet: a full set refuses records until one is deleted', () => {
  const set = new RecordSet()
  const value = { text: 'x'.repeat(65_000) }
  let count = 0
  const fill = () => {
    for (;;) put(set, `key ${count++}`, value)
  }
  expect(fill).toThrow('no room for another tenant')
  expect(count).toBeGreaterThan(60)
  expect(() => put(set, 'key 0', { ...value, more: 'x'.repeat(500) })).not.toThrow()
  put(set, 'key 1', undefined)
  put(set, 'other', value)
})

test('RecordSet: a write is newer than all that its node has seen, whatever the clock says', () => {
  const set = new RecordSet()
  set.merge([{ kind: 'tenant', key: 'a', counter: NOW + 500, nodeId: 'z', value: { x: 1 } }], NOW)
  put(set, 'a', { x: 2 })
  expect(set.get('tenant', 'a', NOW)).toMatchObject({ value: { x: 2 }, counter: NOW + 501 })
})

test('RecordSet: a deleted record does not return for 30 days, and is forgotten then', () => {
  const set = new RecordSet()
  const old = put(set, 'a', { x: 1 })
  put(set, 'a', undefined)
  const lastMs = NOW + DELETIONS_KEPT_MS - 1
  set.forget(lastMs)
  expect(set.merge([old], lastMs)).toEqual([])
  expect(set.get('tenant', 'a', lastMs)).toBeUndefined()
  set.forget(lastMs + 1)
  expect(set.size).toBe(0)
  expect(set.digest).toBe(new RecordSet().digest)
})

test('RecordSet: an expired record has no effect, and keeps an older one from returning', () => {
  const set = new RecordSet()
  const block = { kind: 'block', key: 'a', nodeId: 'n', value: {} } as const
  const endless = set.put(block, NOW)
  set.put({ ...block, expiresAtMs: NOW + 10 }, NOW)
  expect(set.get('block', 'a', NOW + 9)).toBeDefined()
  expect(set.get('block', 'a', NOW + 10)).toBeUndefined()
  expect([...set.list('block', NOW + 10)]).toEqual([])
  set.forget(NOW + 10)
  expect(set.merge([endless], NOW + 10)).toEqual([])
  const alone = new RecordSet()
  alone.put({ ...block, expiresAtMs: NOW + 10 }, NOW)
  alone.forget(NOW + 10)
  expect(alone.size).toBe(0)
})

test('parseRecord: what another node sends is a record or nothing', () => {
  const record = { kind: 'block', key: 'a', counter: 1, nodeId: 'n', value: { x: 1 } }
  expect(parseRecord(record)).toEqual(record)
  const broken = [
    null,
    [],
    'text',
    { ...record, kind: 'two\nlines' },
    { ...record, value: undefined },
    { ...record, key: 'x'.repeat(513) },
    { ...record, counter: 1.5 },
    { ...record, nodeId: undefined },
    { ...record, value: [1] },
    { ...record, expiresAtMs: 'soon' },
  ]
  expect(broken.map(parseRecord)).toEqual(broken.map(() => undefined))
})

test('RecordSet: later kinds change nothing that a node of 0.2.0 sees, and take no room', () => {
  const [plain, mixed] = [new RecordSet(), new RecordSet()]
  const known = put(plain, 'acme', {})
  const value = { text: 'x'.repeat(SET_BYTES_MAX) }
  const later = { kind: 'certificate', key: 'a', counter: NOW + 9, nodeId: 'n', value }
  mixed.merge([known, later], NOW)
  expect([mixed.digest, mixed.highestCounter]).toEqual([plain.digest, plain.highestCounter])
  expect(mixed.pageFor(plain.bucketDigests().slice(0, 64))).toEqual({ records: [] })
  expect(mixed.pageFor(plain.bucketDigests()).records).toEqual([later])
  expect(plain.laterDigest).toBe('')
  expect(mixed.laterDigest).not.toBe('')
  expect(() => put(mixed, 'globex', {})).not.toThrow()
})
