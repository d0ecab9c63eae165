import { expect, test, vi } from 'vitest'
import { LogWatch } from '#test/support/piko/log-watch.ts'
import { RecordSaver } from './record-saver.ts'
import { SYSTEM_TIMERS as timers } from '#io/net/loop/timers.ts'

test('RecordSaver: retries a failed save after 2 s even without a new change', async () => {
  const append = vi.fn(async () => {}).mockRejectedValueOnce(new Error('the disk is full'))
  const storage = { path: 'records', needsSnapshot: false, append }
  const logger = new LogWatch()
  const history = { sinceMs: 0 }
  let nowMs = 0
  const saver = new RecordSaver({
    storage,
    logger,
    timers,
    getHistory: () => history,
    nowMs: () => nowMs,
  })
  const record = { kind: 'block', key: 'shop', counter: 1, nodeId: 'n1', value: {} }
  expect(await saver.save([record])).toBe(false)
  for (nowMs of [1_999, 2_000]) {
    saver.tick()
    await new Promise(setImmediate)
  }
  expect(append.mock.calls).toEqual([
    [[record], 0, history],
    [[record], 2_000, history],
  ])
  expect([
    saver.unsavedCount,
    logger.count('persisting replicated records succeeded again'),
  ]).toEqual([0, 1])
})

test('RecordSaver: after stale records are dropped, the updated sync history is persisted only together with the snapshot', async () => {
  const append = vi.fn(async () => {})
  const storage = { append, replace: async () => Promise.reject(new Error('the disk is full')) }
  const absent = { sinceMs: 0, absence: { fromMs: 1, toMs: 2 } }
  let history = absent
  const parts = { storage, timers, logger: new LogWatch(), getContent: () => ({}), nowMs: () => 0 }
  const saver = new RecordSaver({ ...parts, getHistory: () => history })
  history = { sinceMs: 0 }
  await saver.saveSnapshot()
  await saver.save([])
  expect(append.mock.calls.map((call) => call[2])).toEqual([absent, absent])
})
