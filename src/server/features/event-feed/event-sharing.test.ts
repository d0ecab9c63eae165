import { expect, test } from 'vitest'
import { EventBus } from '../../events/event-bus.ts'
import { EventLog } from './event-log.ts'
import { EventSharing } from './event-sharing.ts'

/** Two nodes whose calls arrive at once, and the events that each has heard. */
function twoNodes() {
  const handlers = new Map<string, (body: unknown) => unknown>()
  const nodes = ['n1', 'n2'].map((id, index) => {
    const bus = new EventBus(id)
    const log = new EventLog(id)
    const heard: string[] = []
    const sharing = new EventSharing({
      bus,
      log,
      calls: {
        handle: (name, handler) => void handlers.set(`${id} ${name}`, handler),
        call: async (nodeId, name, body) =>
          Promise.resolve(handlers.get(`${nodeId} ${name}`)?.(JSON.parse(JSON.stringify(body)))),
      },
      peers: () => [index === 0 ? 'n2' : 'n1'],
      mayReturn: () => true,
    })
    bus.subscribe(({ type, subject, nodeId }) => heard.push(`${nodeId}: ${type} ${subject}`))
    return { bus, log, heard, sharing }
  })
  return { first: nodes[0]!, second: nodes[1]!, handlers }
}

test('EventSharing: events from before the start are sent at the start', () => {
  const { first, second } = twoNodes()
  first.bus.emit({ type: 'certificate.expiring', subject: 'proxy' })
  expect(second.heard).toEqual([])
  first.sharing.start()
  expect(second.heard).toEqual(['n1: certificate.expiring proxy'])
})

test('EventSharing: each node hears the events of all, once', () => {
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

test('EventSharing: what is no event, or one of a later build, is ignored', () => {
  const { first, handlers } = twoNodes()
  const event = first.bus.emit({ type: 'node.left', subject: 'n3' })
  const malformed = [
    null,
    'event',
    {},
    { ...event, id: 'a', type: 'node.exploded' },
    { ...event, id: 'b', timeMs: 'now' },
    { ...event, id: 'c', data: [] },
  ]
  handlers.get('n1 events')?.(malformed)
  expect(first.heard.length).toBe(1)
  handlers.get('n1 events')?.([{ ...event, id: 'd', more: 1 }])
  expect(first.heard.length).toBe(2)
})

test('EventSharing: a node that starts learns what the others have heard', async () => {
  const { first, second } = twoNodes()
  const event = first.bus.emit({ type: 'node.left', subject: 'n3' })
  await second.sharing.catchUp('n1')
  expect(second.log.all()).toEqual([event])
  expect(second.heard).toEqual([])
})
