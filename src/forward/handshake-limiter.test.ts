import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { PikoError } from '#sdk/connect/piko-error.ts'
import { HandshakeLimiter } from './handshake-limiter.ts'

const INVALID = new PikoError('unauthorized', '', { status: 401, serverCode: 'invalid-token' })
const succeed = async () => 'open'
const hang = async () => new Promise(() => {})

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }))
afterEach(() => void vi.useRealTimers())

function setUp() {
  const limiter = new HandshakeLimiter()
  return async (key, handshake, { signal } = new AbortController()) =>
    limiter.run(key, { signal, timeoutMs: 30_000 }, handshake).catch((error) => error.code)
}

test.each([false, true])(
  'HandshakeLimiter: many invalid tokens stay below the ban threshold (valid before: %s)',
  async (wasValid) => {
    const run = setUp()
    const keys = Array.from({ length: 200 }, (_, i) => `t${i}`)
    if (wasValid) for (const key of keys) await run(key, succeed)
    const times = []
    const fail = async () => {
      times.push(performance.now())
      throw INVALID
    }
    const results = Promise.all([...keys, ...keys].map(async (key) => run(key, fail)))
    await vi.advanceTimersByTimeAsync(60_000)
    expect(new Set(await results)).toEqual(new Set(['unauthorized']))
    expect(times.filter((time, i) => times[i + 64] - time < 1_000)).toEqual([])
    expect(await run('t199', succeed)).toBe('open')
  },
)

test('HandshakeLimiter: a tenant whose dials hang delays only itself', async () => {
  const run = setUp()
  await run('slow', succeed)
  for (let i = 0; i < 100; i++) void run('slow', hang)
  expect(await run('other', succeed)).toBe('open')
  const controller = new AbortController()
  const [cancelled, last] = [run('slow', succeed, controller), run('slow', succeed)]
  controller.abort()
  await vi.advanceTimersByTimeAsync(3_000)
  expect([await cancelled, await last]).toEqual(['aborted', 'open'])
})
