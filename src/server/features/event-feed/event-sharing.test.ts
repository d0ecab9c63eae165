import { expect, test } from 'vitest'
import { FakeCalls } from '#test/support/fakes/fake-calls.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { EventBus } from '../../base/events/event-bus.ts'
import { EventLog } from './event-log.ts'
import { EventSharing } from './event-sharing.ts'

/** Two nodes whose calls arrive at once, and the events that each has heard. */
function twoNodes() {
  const calls = new FakeCalls()
  const nodes = ['n1', 'n2'].map((id, index) => {
    const bus = new EventBus(id)
    const log = new EventLog(id)
    const heard: string[] = []
    const sharing = new EventSharing({
      bus,
      log,
      calls: calls.from(id),
      nodeOrder: {
        peers: () => [`n${2 - index}`],
        unreachablePeers: () => [],
        getStartedMs: () => 0,
        mayRejoin: () => true,
      },
      timers: SYSTEM_TIMERS,
    })
    calls.handle(id, ...sharing.peerLists.handlers)
    bus.subscribe(({ type, subject, nodeId }) => heard.push(`${nodeId}: ${type} ${subject}`))
    return { bus, log, heard, sharing }
  })
  return { first: nodes[0]!, second: nodes[1]! }
}

test('EventSharing: events emitted before start() are broadcast on start()', () => {
  const { first, second } = twoNodes()
  first.bus.emit({ type: 'certificate.expiring', subject: 'proxy' })
  expect(second.heard).toEqual([])
  first.sharing.start()
  expect(second.heard).toEqual(['n1: certificate.expiring proxy'])
})

test('EventSharing: every node receives each event exactly once', () => {
  const { first, second } = twoNodes()
  for (const { sharing } of [first, second]) sharing.start()
  const { id } = first.bus.emit({ type: 'node.left', subject: 'n3' })
  second.bus.emit({ type: 'limit.exceeded', subject: 'flood' })
  expect(first.heard).toEqual(['n1: node.left n3', 'n2: limit.exceeded flood'])
  expect(second.heard).toEqual(first.heard)
  // Both may report the same change of the cluster.
  second.bus.emit({ type: 'node.left', subject: 'n3', id })
  expect(first.heard.length).toBe(2)
})

test('EventSharing: ignores malformed events and events from a newer release', async () => {
  const { first } = twoNodes()
  const receive = (messages: unknown[]) =>
    first.sharing.peerLists.handlers[0]?.run(messages, { nodeId: 'n2' })
  const event = first.bus.emit({ type: 'node.left', subject: 'n3' })
  const malformed = [
    null,
    'event',
    {},
    { ...event, id: 'a', type: 'node.exploded' },
    { ...event, id: 'b', timeMs: 'now' },
    { ...event, id: 'c', data: [] },
  ]
  await receive(malformed)
  expect(first.heard.length).toBe(1)
  await receive([{ ...event, id: 'd', more: 1 }])
  expect(first.heard.length).toBe(2)
})

test('EventSharing: a starting node syncs the events that its peers already have', async () => {
  const { first, second } = twoNodes()
  const event = first.bus.emit({ type: 'node.left', subject: 'n3' })
  await second.sharing.peerLists.tick()
  expect(second.log.all()).toEqual([event])
  expect(second.heard).toEqual([])
})

test('EventSharing: an event that was already synced is still delivered when its broadcast arrives', async () => {
  const { first, second } = twoNodes()
  first.bus.emit({ type: 'node.left', subject: 'n3' })
  await second.sharing.peerLists.tick()
  first.sharing.start()
  expect(second.heard).toEqual(['n1: node.left n3'])
  expect(second.log.all()).toHaveLength(1)
})
