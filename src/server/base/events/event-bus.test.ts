import { expect, test } from 'vitest'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { EventBus, deriveEventId } from './event-bus.ts'
import type { PikoEvent } from './event.ts'

test('EventBus: delivers each event to the current subscribers', () => {
  const bus = new EventBus('n1')
  const heard: PikoEvent[] = []
  const stop = bus.subscribe((event) => heard.push(event))
  const event = bus.emit({ type: 'token.revoked', subject: 'jti-1', data: { by: 'ops' } })
  stop()
  bus.emit({ type: 'token.revoked', subject: 'jti-2' })
  expect(heard).toEqual([event])
  expect(event).toMatchObject({ nodeId: 'n1', subject: 'jti-1', tenantId: '', data: { by: 'ops' } })
})

test('EventBus: generates a unique event ID unless the caller provides an ID', () => {
  const bus = new EventBus('n1')
  const ids = [1, 2].map(() => bus.emit({ type: 'limit.exceeded', subject: 'flood' }).id)
  expect(new Set(ids).size).toBe(2)
  expect(ids[0]).toMatch(/^evt_[\w-]{22}$/)
  expect(bus.emit({ type: 'node.left', subject: 'n2', id: 'evt_1' }).id).toBe('evt_1')
  expect(deriveEventId('a', 'b')).not.toBe(deriveEventId('ab'))
})

test('EventBus: event sequence numbers keep increasing within a millisecond and after the clock is set back', () => {
  const times = [0, 7, 7, 3, 8]
  const bus = new EventBus('n1', { ...SYSTEM_TIMERS, wallClockMs: () => times.shift() as number })
  const serials = [1, 2, 3, 4].map(() => bus.emit({ type: 'node.left', subject: 'n2' }).serial)
  expect(serials).toEqual([7_000, 7_001, 7_002, 8_000])
})
