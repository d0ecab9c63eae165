import { expect, onTestFinished, test, vi } from 'vitest'
import { IdleHttp2Sessions } from './idle-http2-sessions.ts'

function addSessions(count) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const idle = new IdleHttp2Sessions()
  const sessions = Array.from({ length: count }, () => {
    const session = { closed: false, close: () => void (session.closed = true) }
    idle.add(session)
    return session
  })
  return { idle, sessions, getClosed: () => sessions.map(({ closed }) => closed) }
}

test('IdleHttp2Sessions: a session closes 30 s after its last use', () => {
  const { idle, getClosed } = addSessions(3)
  vi.advanceTimersByTime(29_999)
  idle.add(idle.take())
  expect(getClosed()).toEqual([false, false, false])
  vi.advanceTimersByTime(1)
  expect(getClosed()).toEqual([true, true, false])
  vi.advanceTimersByTime(29_999)
  expect([getClosed(), vi.getTimerCount()]).toEqual([[true, true, true], 0])
})

test('IdleHttp2Sessions: skips the sessions that the server has closed', () => {
  const { idle, sessions } = addSessions(2)
  sessions[1].close()
  expect(idle.take()).toBe(sessions[0])
  expect(idle.take()).toBeUndefined()
})

test('IdleHttp2Sessions: keeps at most 256 sessions', () => {
  expect(addSessions(257).getClosed().indexOf(true)).toBe(256)
})
