import { once } from 'node:events'
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { EventStream } from '../../admin/api/event-stream.ts'
import { EventBus } from '../../base/events/event-bus.ts'
import { EventLog } from './event-log.ts'
import type { EventDocument, PikoEvent } from '../../base/events/event.ts'
import { EventView } from './event-view.ts'

/** A response and its client, which reads nothing yet. */
async function connection(): Promise<[ServerResponse, IncomingMessage]> {
  const server = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const request = get({ port: (server.address() as AddressInfo).port })
  const [, response] = (await once(server, 'request')) as [unknown, ServerResponse]
  response.flushHeaders()
  const [client] = (await once(request, 'response')) as [IncomingMessage]
  return [response, client]
}

test('EventView: a slow client receives all events in order, exactly once', async () => {
  const bus = new EventBus('n1')
  const log = new EventLog('l1')
  bus.subscribe((event) => log.add(event))
  const emit = (count: number, data = {}): void => {
    for (let i = 0; i < count; i++) bus.emit({ type: 'node.left', subject: String(i), data })
  }
  // More than a stream may hold for a client that is slow.
  emit(4_000, { text: 'x'.repeat(1_000) })
  const [response, client] = await connection()
  const stream = new EventStream<EventDocument>(response, undefined)
  const following = new EventView(log).follow({}, { after: '', last: 0 }, stream)
  emit(10)

  let text = ''
  client.setEncoding('utf8').on('data', (chunk: string) => (text += chunk))
  await following
  bus.emit({ type: 'node.left', subject: 'last' })
  while (!text.includes('"last"')) await once(client, 'data')
  const ids = Array.from(text.matchAll(/"id":"(\w|-)+"/g), ([id]) => id)
  expect(ids).toEqual(log.all().map(({ id }) => `"id":"${id}"`))
  response.destroy()
})

test('EventView: a client that has received no events resumes from where it first connected', async () => {
  const bus = new EventBus('n1')
  const log = new EventLog('l1')
  const view = new EventView(log)
  bus.subscribe((event) => log.add(event))
  bus.emit({ type: 'node.left', subject: 'before' })

  const texts: string[] = []
  while (texts.length < 2) {
    const [response, client] = await connection()
    const after = /^id: (.+)$/m.exec(texts[0] ?? '')?.[1]
    const stream = new EventStream<EventDocument>(response, after)
    await view.follow({}, { after, last: 0 }, stream)
    response.end()
    texts.push(Buffer.concat(await client.toArray()).toString())
    bus.emit({ type: 'node.left', subject: 'between' })
  }
  expect(texts[0]).not.toContain('data:')
  expect(texts[1]?.match(/"subject":"\w+"/g)).toEqual(['"subject":"between"'])
})

test('EventView: an event from a sync is not repeated when its broadcast arrives', async () => {
  const bus = new EventBus('n1')
  const log = new EventLog('l1')
  const event = new EventBus('n2').emit({ type: 'node.left', subject: 'synced' })
  log.addMissed([event])
  bus.subscribe((delivered) => log.add(delivered))
  const [response, client] = await connection()
  const stream = new EventStream<EventDocument>(response, '')
  await new EventView(log).follow({}, { after: '', last: 0 }, stream)
  bus.deliver(event)
  bus.emit({ type: 'node.left', subject: 'live' })
  response.end()
  const text = Buffer.concat(await client.toArray()).toString()
  expect(text.match(/"subject":"\w+"/g)).toEqual(['"subject":"synced"', '"subject":"live"'])
})

test.each([
  ['a new stream gets no history', undefined, ['own', 'missed', 'live']],
  ['a resumed stream gets what it missed', 'seen.l0', ['own', 'downtime', 'missed', 'live']],
  ['a lost cursor gets all', 'lost.l0', ['own', 'old', 'seen', 'downtime', 'missed', 'live']],
])('EventView: before the first sync of a starting node, %s', async (_, after, subjects) => {
  const event = (id: string, ageMs: number) =>
    ({ id, subject: id, type: 'node.left', timeMs: Date.now() - ageMs }) as PikoEvent
  const log = new EventLog('l1')
  const view = new EventView(log)
  const [response, client] = await connection()
  await view.follow({}, { after, last: 0 }, new EventStream(response, after))
  log.add(event('own', 0))
  const history = [event('old', 90_000), event('seen', 60_000), event('downtime', 30_000)]
  log.addMissed([...history, event('missed', 0)])
  log.add(event('live', 0))
  let text = ''
  client.setEncoding('utf8').on('data', (chunk: string) => (text += chunk))
  while (!text.includes('"live"')) await once(client, 'data')
  expect(Array.from(text.matchAll(/"subject":"(\w+)"/g), ([, id]) => id)).toEqual(subjects)
  response.destroy()
})

test.each([
  ['knows its cursor', ['before', 'seen', 'missed'], []],
  ['lacks its cursor', ['before', 'missed'], []],
  ['is starting', [], ['before', 'seen', 'missed']],
])(
  'EventView: a stream gets no event from before its start on a node that %s',
  async (_, loggedIds, syncedIds) => {
    const openedMs = Date.now()
    const event = (id) => {
      const timeMs = openedMs + (id === 'before' ? -1_000 : 5_000)
      return { id, subject: id, type: 'node.left', timeMs }
    }
    const read = async (log, after, change) => {
      const [response, client] = await connection()
      await new EventView(log).follow({}, { after, last: 0 }, new EventStream(response, after))
      change()
      log.add(event('last'))
      let text = ''
      client.setEncoding('utf8').on('data', (chunk) => (text += chunk))
      while (!text.includes('"last"')) await once(client, 'data')
      response.destroy()
      return text
    }
    const [first, second] = [new EventLog('l1'), new EventLog('l2')]
    first.add(event('before'))
    const [, cursor] = /^id: (seen.*)$/m.exec(
      await read(first, undefined, () => first.add(event('seen'))),
    )
    for (const id of loggedIds) second.add(event(id))
    const text = await read(second, cursor, () => second.addMissed(syncedIds.map(event)))
    expect(text.match(/(?<="subject":")\w+/g)).toEqual(['missed', 'last'])
  },
)

test('EventView: an open stream gets a sync that exceeds its buffer', async () => {
  const log = new EventLog('l1')
  const [response, client] = await connection()
  await new EventView(log).follow({}, { after: undefined, last: 0 }, new EventStream(response, ''))
  const [peer, data] = [new EventBus('n2'), { text: 'x'.repeat(1_000) }]
  const emit = () => peer.emit({ type: 'node.left', subject: 'n3', data })
  log.addMissed(Array.from({ length: 4_000 }, emit))
  log.add(peer.emit({ type: 'node.left', subject: 'last' }))
  let text = ''
  client.setEncoding('utf8').on('data', (chunk: string) => (text += chunk))
  while (!text.slice(-500).includes('"last"')) await once(client, 'data')
  expect(text.match(/^data: /gm)).toHaveLength(4_001)
  response.destroy()
})
