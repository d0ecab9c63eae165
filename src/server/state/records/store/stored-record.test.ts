import { expect, test } from 'vitest'
import { BLOCK, FakeCluster, keysOf, kindOf, ticks } from '#test/support/fakes/record-cluster.ts'
import { shapeValidator } from '#std/shape.ts'
import { parseRecord, supersedes } from './record.ts'

const CAPTURE = kindOf('capture', shapeValidator({ untilMs: 'integer' }))
const kinds = [CAPTURE, BLOCK]
const version = { kind: 'capture', key: 'shop', counter: 1, nodeId: 'old' }

const WRITES = {
  put: (store, value, expiresAtMs) => store.put(CAPTURE, 'shop', value, expiresAtMs),
  putAll: (store, value, expiresAtMs) => store.putAll(CAPTURE, [['shop', { value, expiresAtMs }]]),
  compareAndSet: (store, value, expiresAtMs) =>
    store.compareAndSet(CAPTURE, 'shop', () => ({ value, expiresAtMs })),
  restore: (store, value, expiresAtMs) => store.restore([{ ...version, value, expiresAtMs }], true),
}

test.each(Object.keys(WRITES))(
  'toStoredRecord: %s writes only records that readers can parse',
  async (name) => {
    const cluster = new FakeCluster()
    const [a, b] = [await cluster.start('a', { kinds }), await cluster.start('b', { kinds })]
    const deep = JSON.parse('['.repeat(65) + ']'.repeat(65))
    for (const [value, expiresAtMs, reason] of [
      [{ untilMs: 'soon' }, undefined, 'its members do not have the types of this kind'],
      [{ untilMs: 1, limits: { rate: Number.NaN } }, undefined, 'rate is NaN'],
      [{ untilMs: 1e300 }, undefined, 'untilMs is 1e+300'],
      [{ untilMs: 1 }, Number.POSITIVE_INFINITY, 'expiresAtMs is Infinity'],
      [{ untilMs: 1, deep }, undefined, 'it is nested more than 64 levels deep'],
    ]) {
      await expect(WRITES[name](a, value, expiresAtMs)).rejects.toMatchObject({
        code: 'invalid-value',
        message: `the capture cannot be stored: ${reason as string}`,
      })
    }
    expect(a.all()).toEqual([])
    const endMs = Date.now() + 3_600_000
    await WRITES[name](a, { untilMs: 0.25, text: '\ud800' }, endMs - 0.25)
    const stored = { value: { untilMs: 1, text: '\ud800' }, expiresAtMs: endMs }
    expect([a.all(), b.all()]).toMatchObject([[stored], [stored]])
  },
)

test('toStoredRecord: rejects a lease whose duration is NaN', async () => {
  const a = await new FakeCluster().start('a')
  await expect(a.acquireLease('orders', 'a', Number.NaN)).rejects.toThrow('untilMs is NaN')
})

test('RecordStore: accepts a batch that reaches the record limit, and rejects a whole batch that would exceed it', async () => {
  const few = { ...BLOCK, budget: 3 }
  const a = await new FakeCluster().start('a')
  const put = (keys) =>
    a.putAll(
      few,
      Array.from(keys, (key, index) => [key, { value: { index } }]),
    )
  await put('a')
  await expect(put('bcd')).rejects.toMatchObject({ code: 'too-many' })
  await put('abcc')
  expect([keysOf(a, BLOCK), a.get(BLOCK, 'c')?.value]).toEqual([['a', 'b', 'c'], { index: 3 }])
})

test.each([1.5, 9.5, 1e300])(
  'parseRecord: rounds the timestamp %d to a safe integer, and the rounded version wins',
  (timeMs) => {
    const old = { ...version, value: { untilMs: timeMs }, expiresAtMs: timeMs, keptUntilMs: timeMs }
    const read = parseRecord(old, () => CAPTURE)
    const wholeMs = Math.min(Math.ceil(timeMs), Number.MAX_SAFE_INTEGER)
    expect(read).toMatchObject({ value: { untilMs: wholeMs }, keptUntilMs: wholeMs })
    expect([supersedes(read, old), parseRecord(read, () => CAPTURE)]).toEqual([true, read])
  },
)

test('RecordStore: anti-entropy converges after a peer sends a fractional timestamp', async () => {
  const cluster = new FakeCluster()
  const old = await cluster.start('old', { kinds })
  const endMs = Date.now() + 3_600_000.25
  old.receive([{ ...version, value: { untilMs: endMs }, expiresAtMs: endMs, keptUntilMs: endMs }])
  const a = await cluster.start('a', { kinds })
  await ticks(20)
  const { count } = cluster.calls
  await ticks(20)
  expect([keysOf(a, CAPTURE), old.all(), cluster.calls.count]).toEqual([['shop'], a.all(), count])
})
