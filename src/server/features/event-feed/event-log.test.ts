import { expect, test } from 'vitest'
import { EventLog } from './event-log.ts'
import type { PikoEvent } from '../../base/events/event.ts'

function event(id: string, timeMs = 0): PikoEvent {
  return { id, type: 'node.left', timeMs, subject: id, tenantId: '', nodeId: 'n1', data: {} }
}

const idsOf = (events: readonly PikoEvent[]) => events.map(({ id }) => id).join('')

test('EventLog: a reader resumes after the last event that it received', () => {
  const log = new EventLog('l1', 3)
  const events = ['a', 'b', 'c', 'd'].map((id) => event(id))
  for (const added of events) log.add(added)
  const [a, b, , d] = events.map((added) => log.getCursor(added))
  expect(idsOf(log.getEventsAfter(b))).toBe('cd')
  expect(idsOf(log.getEventsAfter(d))).toBe('')
  // The first one is forgotten, so that some events may be missing: the reader gets all.
  expect(idsOf(log.getEventsAfter(a))).toBe('bcd')
  expect(['a', 'b'].map((id) => log.has(id))).toEqual([false, true])
})

test('EventLog: a reader that fails over from another node misses no events', () => {
  const [first, second] = [new EventLog('l1'), new EventLog('l2')]
  const [old, a, b] = [event('o', 1_000), event('a', 20_000), event('b', 20_001)]
  for (const added of [old, a, b]) first.add(added)
  for (const added of [old, b, a]) second.add(added)
  expect(idsOf(second.getEventsAfter(first.getCursor(a)))).toBe('b')
  expect(idsOf(second.getEventsAfter({ eventId: 'a' }))).toBe('b')
  expect(idsOf(first.getEventsAfter(first.getCursor(b)))).toBe('')
})

test('EventLog: resuming from the end of an empty log returns all later events', () => {
  const log = new EventLog('l1')
  const { latestCursor } = log
  log.add(event('a'))
  expect(idsOf(log.getEventsAfter(latestCursor))).toBe('a')
  expect(idsOf(log.getEventsAfter(log.latestCursor))).toBe('')
})

test('EventLog: backfilled events from before startup are ordered before newer events', () => {
  const log = new EventLog('l1', 3)
  log.add(event('c'))
  log.add(event('d'))
  log.addMissed([event('a'), event('b'), event('c')])
  expect(idsOf(log.all())).toBe('bcd')
})

test('EventLog: a reader resumes in the order in which the node learned of the events', () => {
  const log = new EventLog('l1', 3)
  log.add(event('b', 2))
  const beforeSync = log.latestCursor
  log.addMissed([event('a', 1), event('b', 2)])
  expect([idsOf(log.all()), idsOf(log.getEventsAfter(beforeSync))]).toEqual(['ab', 'a'])
  const afterSync = log.latestCursor
  expect(idsOf(log.getEventsAfter(afterSync))).toBe('')
  // The synced event is evicted first, although it was learned later.
  for (const id of 'cd') log.add(event(id, 3))
  expect(idsOf(log.getEventsAfter(afterSync))).toBe('cd')
})

test('EventLog: subscribers get each event once, even if a peer still has an evicted one', () => {
  const log = new EventLog('l1', 2)
  const batches: string[] = []
  log.subscribe((events) => batches.push(idsOf(events)))
  const events = [event('a', 9), event('b', 2), event('c', 3)]
  for (const added of [...events, event('c', 4)]) log.add(added)
  log.addMissed([event('too-old', 1), ...events])
  expect([batches, idsOf(log.all())]).toEqual([['a', 'b', 'c'], 'bc'])
})

test('EventLog: a cursor from one side of a partition gets the events of the other side', () => {
  const at = (id, seconds, type = 'token.revoked') => ({
    ...event(id, seconds * 1_000),
    type,
    subject: 'n3',
  })
  const [old, lost] = [at('o', 10), at('u', 105, 'node.unreachable')]
  const [cutOff, cursor] = [at('c', 102), at('p', 170)]
  const [returned, later] = [at('r', 180, 'node.returned'), at('l', 300)]
  const log = new EventLog('l3')
  for (const added of [old, cutOff]) log.add(added)
  log.addMissed([lost, cursor])
  for (const added of [returned, later]) log.add(added)
  const otherLog = new EventLog('l1')
  expect(idsOf(log.getEventsAfter(otherLog.getCursor(cursor)))).toBe('curl')
  expect(idsOf(log.getEventsAfter(otherLog.getCursor(later)))).toBe('')
})
