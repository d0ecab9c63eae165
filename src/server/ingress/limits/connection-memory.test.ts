import { Socket } from 'node:net'
import { expect, test, vi } from 'vitest'
import { createMeasuredMemory } from '#test/support/fakes/measured-memory.ts'
import { ConnectionMemory, IDLE_MS_MIN } from './connection-memory.ts'

test('ConnectionMemory: closes idle connections, unauthenticated first, and then refuses new ones', () => {
  const { memory, setUsage } = createMeasuredMemory()
  const connections = new ConnectionMemory(memory, () => {})
  const sockets = {}
  const open = (name, isExempt = false) => {
    connections.admit((sockets[name] = new Socket()), 'connection', isExempt)
    return Object.keys(sockets).filter((other) => sockets[other].destroyed)
  }
  for (const name of ['tunnel', 'busy', 'pooled', 'silent 1', 'silent 2']) open(name)
  connections.addTunnel(sockets.tunnel)
  for (const name of ['busy', 'pooled']) connections.getUse(sockets[name]).beginAuthorized()
  connections.getUse(sockets.pooled).end()
  vi.advanceTimersByTime(IDLE_MS_MIN)
  expect(open('with room')).toEqual([])

  memory.adjustCount('connection', 1_000)
  setUsage(0.9)
  expect(open('first')).toEqual(['silent 1', 'silent 2'])
  expect(open('second')).toEqual(['pooled', 'silent 1', 'silent 2'])
  expect(open('third')).toEqual(['pooled', 'silent 1', 'silent 2', 'third'])
  expect(open('probe', true)).not.toContain('probe')
})
