import { expect, test, vi } from 'vitest'
import { createMeasuredMemory, LIMIT_BYTES } from '#test/support/fakes/measured-memory.ts'
import { BufferBudget } from '../mux/buffer-budget.ts'
import { ProcessMemory } from './process-memory.ts'

const listAdmitted = (memory) =>
  [
    memory.admitsTransfer() && 'transfer',
    memory.admitsSmallRequest() && 'request',
    memory.admitsTunnel() && 'tunnel',
    memory.admitsConnection() && 'connection',
  ].filter(Boolean)

function createBusyMemory() {
  const measured = createMeasuredMemory()
  for (const [kind, count] of Object.entries({ stream: 600, tunnel: 300, connection: 600 }))
    measured.memory.adjustCount(kind, count)
  return measured
}

test.each([
  [0.79, ['transfer', 'request', 'tunnel', 'connection']],
  [0.81, ['request', 'tunnel', 'connection']],
  [0.86, []],
])('ProcessMemory: at a usage of %d, admits %j', (usage, expected) => {
  const { memory, setUsage } = createBusyMemory()
  setUsage(usage)
  expect(listAdmitted(memory)).toEqual(expected)
})

test('ProcessMemory: counts memory without charges, sockets, the heap limit and a resized limit', () => {
  const { sample, setUsage } = createMeasuredMemory()
  expect([setUsage(0.75), setUsage(0.25, 0.5)]).toEqual([0.75, 0.75])
  sample.limitBytes *= 2
  expect(setUsage(0.5)).toBe(0.25)
  sample.heapUsage = 0.9
  expect(setUsage(0.5)).toBe(0.9)
})

test('ProcessMemory: without measurements, as in the SDK, only the charges count', () => {
  const memory = new ProcessMemory(1_000)
  memory.adjustBytes(250)
  expect(memory.usage).toBe(0.25)
})

test.each([
  [false, 0.625],
  [true, 0.875],
])(
  'ProcessMemory: released charges count as free unless memory can be returned (%s)',
  (canReturn, usage) => {
    const { memory, reclaim, setUsage } = createMeasuredMemory()
    reclaim.mockReturnValue(canReturn)
    memory.adjustBytes(LIMIT_BYTES / 4)
    setUsage(0.875)
    memory.adjustBytes(-LIMIT_BYTES / 4)
    expect([setUsage(0.875), setUsage(0.5)]).toEqual([usage, 0.5])
  },
)

test('ProcessMemory: small requests have a bounded reserve beside stalled streams', () => {
  const { memory, setUsage } = createBusyMemory()
  expect(memory.admitsTransfer()).toBe(true)
  setUsage(0.86)
  memory.adjustCount('stream', 511)
  expect(memory.admitsSmallRequest()).toBe(true)
  memory.adjustCount('stream', 1)
  expect(memory.admitsSmallRequest()).toBe(false)
})

test('ProcessMemory: a fleet that fills the memory still leaves room for some clients', () => {
  const { memory, setUsage } = createMeasuredMemory()
  for (const kind of ['connection', 'tunnel']) memory.adjustCount(kind, 5_000)
  setUsage(0.86)
  expect(listAdmitted(memory)).toEqual(['transfer', 'request', 'connection'])
  expect(new BufferBudget(LIMIT_BYTES / 4, memory).bytesMax).toBe(LIMIT_BYTES / 32)
})

test('ProcessMemory: collects garbage before it refuses, and pauses between collections', () => {
  const { sample, reclaim, setUsage } = createMeasuredMemory()
  reclaim.mockImplementation(() => {
    vi.advanceTimersByTime(400)
    sample.privateBytes = LIMIT_BYTES / 2
    return true
  })
  const steps = [0.25, 0.875, 0.875, 0.875].map((usage) => [
    setUsage(usage) <= 0.5,
    reclaim.mock.calls.length,
  ])
  expect(steps).toEqual([
    [true, 0],
    [true, 1],
    [false, 1],
    [true, 2],
  ])
})

test('ProcessMemory: collects garbage before reservations would make requests wait', () => {
  const { memory, reclaim, setUsage } = createMeasuredMemory()
  setUsage(0.4)
  setUsage(0.45)
  expect(reclaim).not.toHaveBeenCalled()
  memory.reservedBytes = 0.3 * LIMIT_BYTES
  setUsage(0.45)
  expect(reclaim).toHaveBeenCalledOnce()
})

test('BufferBudget: resets as many stalled streams as their sockets require, with no new charge', () => {
  const { memory, sample, setUsage } = createMeasuredMemory()
  const budget = new BufferBudget(undefined, memory)
  const evicted = []
  for (const client of ['a', 'b', 'b', 'c']) {
    const evict = () => {
      evicted.push(client)
      sample.socketBytes -= LIMIT_BYTES / 8
      release()
    }
    const release = budget.reserve({ client, bufferedBytes: 100, lastProgressAtMs: 0, evict })
  }
  setUsage(0.39, 0.5)
  expect(evicted).toEqual([])
  setUsage(0.41, 0.5)
  expect(evicted).toEqual(['b'])
})

test('ProcessMemory: asks for no further resets until a GC has shown what the last ones freed', () => {
  const { memory, reclaim, setUsage } = createMeasuredMemory()
  reclaim.mockImplementation(() => Boolean(vi.advanceTimersByTime(100)))
  memory.adjustBytes(LIMIT_BYTES / 4)
  setUsage(0.91)
  memory.adjustBytes(-memory.takeExcessBytes())
  expect(memory.takeExcessBytes()).toBe(0)
  vi.advanceTimersByTime(100)
  expect(memory.takeExcessBytes()).toBeGreaterThan(0)
})
