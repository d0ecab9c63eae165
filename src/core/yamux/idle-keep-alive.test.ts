import { expect, test } from 'vitest'
import { World } from '#test/support/fakes/yamux-world.ts'
import { FAST_KEEP_ALIVE } from './config.ts'

function startIdleSession(idleMs) {
  const world = new World({ ...FAST_KEEP_ALIVE.listener, idleKeepAliveIntervalMs: 50_000 })
  world.peer('Ping|SYN 0 7')
  world.takeSent()
  world.pass(idleMs)
  return world
}

test('an idle session sends nothing until the idle interval, and waits 10 s for the pong', () => {
  const world = startIdleSession(49_000)
  expect(world.takeSent()).toEqual([])
  world.pass(10_000)
  expect([world.takeSent(), world.ends]).toEqual([[expect.stringMatching(/^Ping/)], []])
  world.pass(1_000)
  expect(world.ends).toEqual(['keep-alive-timeout'])
})

test.each([
  ['a stream', (world) => world.open()[0].flushOpen()],
  ['a stream that is cancelled at once', (world) => world.open()[0].reset()],
  ['a GoAway', (world) => world.session.retire()],
])('%s restores the fast timers, which ignore the silence before it', (_, act) => {
  const world = startIdleSession(30_000)
  act(world)
  world.pass(7_000)
  expect(world.ends).toEqual([])
  world.pass(2_000)
  expect(world.ends).toEqual(['keep-alive-timeout'])
})

test('a session slows down again after its last stream', () => {
  const world = startIdleSession(30_000)
  const [stream] = world.openAcked()
  world.pass(2_000)
  world.peer(`WindowUpdate|RST ${stream.id} 0`)
  world.takeSent()
  world.pass(49_000)
  expect([world.takeSent(), world.ends]).toEqual([[], []])
})

test('checkPeer detects a dead peer without waiting for any interval', () => {
  const world = startIdleSession(30_000)
  world.session.checkPeer()
  world.pass(4_000)
  expect(world.ends).toEqual(['keep-alive-timeout'])
})
