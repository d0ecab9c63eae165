import { expect, test } from 'vitest'
import { DialLoadShedder, FIRST_DIALS_PER_SECOND } from './dial-load-shedder.ts'

/** A node after its first second, during which it was busy for `busyMs`. */
function after(firstDials: number, busyMs: number): DialLoadShedder {
  const shedding = new DialLoadShedder(() => busyMs)
  for (let i = 0; i < firstDials; i++) shedding.recordFirstDial(500)
  return shedding
}

test.each([
  [FIRST_DIALS_PER_SECOND, 900, true],
  [FIRST_DIALS_PER_SECOND - 1, 1_000, false],
  [10_000, 899, false],
])(
  'DialLoadShedder: with %i listeners per second opening their first tunnel and %i ms of busy ' +
    'time, load shedding is on: %s',
  (dials, busyMs, isOn) => {
    expect(after(dials, busyMs).isShedding(1_000)).toBe(isOn)
  },
)

test('DialLoadShedder: load shedding stops one second after the last handshake from an agent listener that has no tunnel', () => {
  const shedding = after(1_000, 1_000)
  expect([1_000, 1_999, 2_000].map((nowMs) => shedding.isShedding(nowMs))).toEqual([
    true,
    true,
    false,
  ])
})

test('DialLoadShedder: ignores a reconnect storm that ended long ago', () => {
  expect(after(1_000, 60_000).isShedding(60_000)).toBe(false)
})
