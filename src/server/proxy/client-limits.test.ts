import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { ClientLimits, HEAD_WAIT_MS_MAX, REQUEST_LIMIT_MIN } from './client-limits.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const CLIENT = '192.0.2.1'
const OTHER = '192.0.2.2'
const EXEMPT = '10.0.0.1'

function limited(connectionsMax = 10) {
  const noted = new Set()
  const limits = new ClientLimits({
    exceededLimits: { record: (limit) => noted.add(limit) },
    isExempt: (address) => address === EXEMPT,
    getConnectionsMax: () => connectionsMax,
  })
  const ask = (address, value = '') => {
    const request = { method: 'GET', target: '/', headers: ['x', value] }
    return limits.admit(address, request, () => ({ request, release: () => {} }))
  }
  return { ask, noted, limits }
}

const outcomeOf = (deciding) =>
  deciding instanceof Promise ? 'waits' : (deciding.reply?.status ?? 'goes on')

test("ClientLimits: limits a client's in-flight requests", () => {
  const { ask, noted } = limited()
  const admitted = Array.from({ length: REQUEST_LIMIT_MIN }, () => ask(CLIENT))
  expect(new Set(admitted.map(outcomeOf))).toEqual(new Set(['goes on']))
  expect([ask(CLIENT), ask(OTHER)].map(outcomeOf)).toEqual([429, 'goes on'])
  admitted[0].release()
  admitted[0].release()
  expect([ask(CLIENT), ask(CLIENT)].map(outcomeOf)).toEqual(['goes on', 429])
  expect([...noted]).toEqual(['requests_per_address'])
})

test.each([
  ['its own path', { clientAddress: CLIENT }, 'goes on'],
  ['a path from another address', { clientAddress: OTHER }, 429],
  ['nothing', undefined, 429],
])('ClientLimits: a resume at the limit that takes over %s', (_, takeover, outcome) => {
  const { ask, limits } = limited()
  const [first] = Array.from({ length: REQUEST_LIMIT_MIN }, () => ask(CLIENT))
  const [request, release] = [{ method: 'GET', target: '/', headers: [] }, vi.fn<() => void>()]
  const decision = limits.admit(CLIENT, request, () => ({ request, release, takeover }), true)
  expect(outcomeOf(decision)).toBe(outcome)
  expect(release).toHaveBeenCalledTimes(outcome === 429 ? 1 : 0)
  first.release()
  expect(outcomeOf(ask(CLIENT))).toBe(outcome === 429 ? 'goes on' : 429)
})

test.each([0, 2 * REQUEST_LIMIT_MIN])(
  'ClientLimits: a per-client connection limit of %d raises the in-flight request limit ' +
    'above its minimum',
  (max) => {
    const { ask } = limited(max)
    for (let i = 0; i < REQUEST_LIMIT_MIN; i++) void ask(CLIENT)
    expect(outcomeOf(ask(CLIENT))).toBe('goes on')
  },
)

test.each([
  ['bytes', 'a'.repeat(60_000)],
  ['list elements', 'a,'.repeat(2_000)],
])(
  'ClientLimits: delays and then rejects requests whose headers have many %s, without ' +
    'affecting normal requests',
  async (_, value) => {
    const { ask, noted } = limited()
    const asked = Array.from({ length: 500 }, () => ask(CLIENT, value))
    expect([...new Set(asked.map(outcomeOf))]).toEqual(['goes on', 'waits'])
    const others = [ask(CLIENT, 'a'.repeat(8_000)), ask(OTHER, value), ask(EXEMPT, value)]
    expect(others.map(outcomeOf)).toEqual(['goes on', 'goes on', 'goes on'])
    await vi.advanceTimersByTimeAsync(HEAD_WAIT_MS_MAX + 100)
    const waited = await Promise.all(asked.filter((one) => one instanceof Promise))
    expect([...new Set(waited.map(outcomeOf))]).toEqual(['goes on', 429])
    expect([outcomeOf(ask(CLIENT, value)), ...noted]).toEqual(['goes on', 'costly_heads'])
  },
)

test('ClientLimits: no limit applies to an exempt address', { tags: 'slow' }, () => {
  const { ask } = limited()
  const asked = Array.from({ length: REQUEST_LIMIT_MIN + 1 }, () => ask(EXEMPT, 'a'.repeat(60_000)))
  expect(new Set(asked.map(outcomeOf))).toEqual(new Set(['goes on']))
})
