import fc from 'fast-check'
import { expect, test } from 'vitest'
import type { EventType, PikoEvent } from '../../base/events/event.ts'
import { WebhookQueue, type DeliveryOutcome } from './webhook-queue.ts'

const MINUTE_MS = 60_000

function event(id: string, subject = 'shop', type: EventType = 'endpoint.online'): PikoEvent {
  return { id, type, timeMs: 0, subject, tenantId: '', nodeId: 'n1', data: {} }
}

/** A receiver, and nodes that hold events for it, in virtual time. */
class World {
  nowMs = 0
  isReceiverUp = true
  isDurable = true
  /** An event that the receiver never accepts. */
  refused = ''
  /** How a request ends that is not accepted. */
  failure: DeliveryOutcome = { kind: 'failed', retryAfterMs: 0 }
  latencyMs = 10
  /** What the receiver accepted, in order. */
  readonly accepted: string[] = []
  readonly dropped: string[] = []
  /** Requests in flight, and the most at once. */
  requests: { event: PikoEvent; node: WebhookQueue; endsMs: number }[] = []
  requestsMost = 0
  attempts = 0
  readonly nodes: WebhookQueue[] = []

  constructor(nodeCount = 1) {
    for (let i = 0; i < nodeCount; i++) this.addNode()
    this.nodes[0]?.setLeader(true, 0)
    this.pass(2_000)
  }

  addNode(): void {
    const node: WebhookQueue = new WebhookQueue(
      {
        send: (sent) => {
          this.attempts += 1
          this.requests.push({ event: sent, node, endsMs: this.nowMs + this.latencyMs })
          this.requestsMost = Math.max(this.requestsMost, this.requests.length)
        },
        isDurable: () => this.isDurable,
        onSettled: ({ id }) => {
          for (const other of this.nodes) if (other !== node) other.markSettled(id)
        },
        onDropped: ({ id }, reason) => this.dropped.push(`${id} ${reason}`),
      },
      () => 0.5,
    )
    this.nodes.push(node)
  }

  add(...events: readonly PikoEvent[]): void {
    for (const added of events) for (const node of this.nodes) node.add(added, this.nowMs)
  }

  /** The process of the first node ends, with its requests. */
  kill(): void {
    const dead = this.nodes.shift()
    this.requests = this.requests.filter(({ node }) => node !== dead)
    this.nodes[0]?.setLeader(true, this.nowMs)
  }

  pass(ms: number, stepMs = 10): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += stepMs
      const ended = this.requests.filter(({ endsMs }) => endsMs <= this.nowMs)
      this.requests = this.requests.filter((request) => !ended.includes(request))
      for (const { event: sent, node } of ended) {
        const isAccepted = this.isReceiverUp && sent.id !== this.refused
        if (isAccepted) this.accepted.push(sent.id)
        node.onDeliveryResult(sent, isAccepted ? { kind: 'accepted' } : this.failure, this.nowMs)
      }
      if (this.nowMs % 500 < stepMs) for (const node of this.nodes) node.tick(this.nowMs)
    }
  }
}

/** Of ids like `shop 7`, the numbers of each subject only grow. */
function expectOrder(ids: readonly string[]): void {
  const last = new Map<string, number>()
  for (const [subject = '', number = ''] of ids.map((id) => id.split(' '))) {
    expect(Number(number)).toBeGreaterThan(last.get(subject) ?? -1)
    last.set(subject, Number(number))
  }
}

test("WebhookQueue: sends each subject's events in order without blocking other subjects", () => {
  const world = new World()
  world.latencyMs = 1_000
  world.add(event('s1'), event('s2'), event('w1', 'wiki'))
  world.pass(1_000)
  expect(world.accepted).toEqual(['s1', 'w1'])
  world.pass(1_000)
  expect(world.accepted).toEqual(['s1', 'w1', 's2'])
  expect(world.nodes[0]?.size).toBe(0)
})

test('WebhookQueue: holds an event until it is durable, for at most three seconds', () => {
  const world = new World()
  world.isDurable = false
  world.add(event('s1'))
  world.pass(2_900)
  expect(world.attempts).toBe(0)
  world.add(event('s2'))
  world.pass(1_000)
  expect(world.accepted).toEqual(['s1'])
  world.isDurable = true
  world.pass(500)
  expect(world.accepted).toEqual(['s1', 's2'])
})

test('WebhookQueue: does not hold events once the queue is half full', () => {
  const world = new World()
  world.isDurable = false
  for (let i = 0; i < 5_000; i++) world.add(event(`s${i}`))
  expect(world.attempts).toBe(1)
})

test('WebhookQueue: delivers all events in order after a five-minute receiver outage', () => {
  const world = new World()
  world.isReceiverUp = false
  for (let second = 0; second < 300; second++) {
    world.add(event(`${second % 40} ${second}`, `e${second % 40}`))
    world.pass(1_000, 100)
  }
  // It is not flooded meanwhile.
  expect(world.attempts).toBeLessThan(60)
  world.isReceiverUp = true
  world.pass(2 * MINUTE_MS, 100)
  expect(new Set(world.accepted).size).toBe(300)
  expect(world.accepted.length).toBe(300)
  expectOrder(world.accepted)
})

test('WebhookQueue: when the leader is killed, the next node sends the remaining events', () => {
  const world = new World(3)
  world.latencyMs = 500
  for (let i = 0; i < 100; i++) world.add(event(`e${i}`, `s${i % 25}`))
  world.pass(1_700)
  world.kill()
  world.pass(MINUTE_MS)
  world.kill()
  world.pass(MINUTE_MS)
  expect(new Set(world.accepted).size).toBe(100)
  // What was in flight may arrive twice.
  expect(world.accepted.length).toBeLessThanOrEqual(108)
  expect(world.nodes.map(({ size }) => size)).toEqual([0])
})

test('WebhookQueue: an event that the receiver rejects blocks only later events with the same subject', () => {
  const world = new World()
  world.refused = 'bad'
  world.add(event('bad'), event('after'), event('w1', 'wiki'))
  for (let i = 2; i < 20; i++) {
    world.pass(10_000)
    world.add(event(`w${i}`, 'wiki'))
  }
  world.pass(10_000)
  expect(world.accepted).toEqual(Array.from({ length: 19 }, (_, i) => `w${i + 1}`))
  world.refused = ''
  world.pass(80_000)
  expect(world.accepted.slice(19)).toEqual(['bad', 'after'])
})

test('WebhookQueue: stops retrying an event after one hour', () => {
  const world = new World(2)
  world.isReceiverUp = false
  world.add(event('e1'))
  world.pass(59 * MINUTE_MS, 500)
  expect([world.dropped, world.nodes[0]?.size]).toEqual([[], 1])
  world.pass(2 * MINUTE_MS, 500)
  expect(world.dropped).toEqual(['e1 expired'])
  expect(world.nodes.map(({ size }) => size)).toEqual([0, 0])
})

test('WebhookQueue: drops the oldest events when more than 10,000 are queued', () => {
  const world = new World()
  world.isReceiverUp = false
  for (let i = 0; i < 10_002; i++) world.add(event(`e${i}`, `s${i}`))
  expect(world.dropped).toEqual(['e0 full', 'e1 full'])
  expect(world.requestsMost).toBe(8)
})

test('WebhookQueue: does not resend an event that a peer delivered before this node queued it', () => {
  const world = new World()
  world.nodes[0]?.markSettled('e1')
  world.add(event('e1'), event('e2'))
  world.pass(100)
  expect(world.accepted).toEqual(['e2'])
})

test("WebhookQueue: each subject's events stay in order under any request failures and node crashes", () => {
  const step = fc.oneof(
    fc.record({ add: fc.integer({ min: 0, max: 3 }) }),
    fc.record({ passMs: fc.integer({ min: 1, max: 400 }) }),
    fc.constant({ flip: true }),
    fc.constant({ kill: true }),
  )
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const world = new World(4)
      let count = 0
      for (const act of steps) {
        if ('add' in act) world.add(event(`${act.add} ${count++}`, `s${act.add}`))
        if ('passMs' in act) world.pass(act.passMs * 10)
        if ('flip' in act) world.isReceiverUp = !world.isReceiverUp
        if ('kill' in act && world.nodes.length > 1) world.kill()
      }
      world.isReceiverUp = true
      world.pass(3 * MINUTE_MS, 100)
      const first = [...new Set(world.accepted)]
      expect(first.length).toBe(count)
      expectOrder(first)
    }),
    { numRuns: 50 },
  )
})

test('WebhookQueue: retries of rejected events neither delay other subjects nor flood the receiver', () => {
  const world = new World()
  world.failure = { kind: 'refused', retryAfterMs: 0 }
  world.isReceiverUp = false
  for (let i = 0; i < 500; i++) world.add(event(`bad${i}`, `s${i}`))
  world.pass(10_000)
  expect(world.attempts).toBeLessThanOrEqual(500 + 10 * 16)
  world.pass(100)
  world.isReceiverUp = true
  world.add(event('good', 'wiki'))
  world.pass(10)
  expect(world.accepted).toContain('good')
})

test.each([
  ['failed', []],
  ['refused', ['w1']],
] as const)('WebhookQueue: honours Retry-After when a request %s', (kind, meanwhile) => {
  const world = new World()
  world.failure = { kind, retryAfterMs: 5 * MINUTE_MS }
  world.refused = 's1'
  world.add(event('s1'))
  world.pass(100)
  world.refused = ''
  world.add(event('w1', 'wiki'))
  world.pass(5 * MINUTE_MS - 1_000, 100)
  expect(world.accepted).toEqual(meanwhile)
  world.pass(2_000, 100)
  expect(world.accepted.toSorted()).toEqual(['s1', 'w1'])
})

test('WebhookQueue: a 410 response stops deliveries until the receiver is re-enabled', () => {
  const world = new World(2)
  world.failure = { kind: 'gone' }
  world.refused = 'e1'
  world.add(event('e1'), event('e2'))
  world.pass(MINUTE_MS)
  world.add(event('e3', 'wiki'))
  expect([world.attempts, world.dropped]).toEqual([1, ['e1 gone', 'e2 gone', 'e3 gone']])
  expect(world.nodes.map(({ size }) => size)).toEqual([0, 0])
  world.nodes[0]?.enable()
  world.add(event('e4'))
  world.pass(100)
  expect(world.accepted).toEqual(['e4'])
})

test('WebhookQueue: backfilled events are queued before newer events, and delivered events are not requeued', () => {
  const world = new World()
  const at = (timeMs: number) => ({ ...event(`e${timeMs}`), timeMs })
  world.add(at(1))
  world.pass(100)
  world.nodes[0]?.setLeader(false, world.nowMs)
  world.add(at(3), at(5))
  world.nodes[0]?.addMissed([1, 2, 3, 4].map(at), world.nowMs)
  world.nodes[0]?.setLeader(true, world.nowMs)
  world.pass(3_000)
  expect(world.accepted).toEqual(['e1', 'e2', 'e3', 'e4', 'e5'])
})

test('WebhookQueue: events from one node are sent in their original order, regardless of arrival order', () => {
  const world = new World()
  const of = (nodeId: string, serial: number, timeMs: number) => {
    return { ...event(`${nodeId}.${serial}`), nodeId, serial, timeMs }
  }
  world.nodes[0]?.setLeader(false, world.nowMs)
  // The clock of n2 is ahead, and n1 reports all in one millisecond.
  world.add(of('n2', 1, 900), of('n1', 2, 5))
  world.nodes[0]?.addMissed([of('n1', 3, 5), of('n1', 4, 5)], world.nowMs)
  world.add(of('n1', 1, 5))
  world.nodes[0]?.setLeader(true, world.nowMs)
  world.pass(3_000)
  expect(world.accepted).toEqual(['n1.1', 'n1.2', 'n2.1', 'n1.3', 'n1.4'])
})

test("WebhookQueue: the one-hour retry limit is measured by the sender's elapsed time, not by the event's timestamp", () => {
  const world = new World(2)
  world.isReceiverUp = false
  const [old, early] = [event('old'), { ...event('early', 'wiki'), timeMs: 9e12 }]
  world.nodes[1]?.addMissed([old], world.nowMs)
  world.nodes[0]?.addMissed([early], world.nowMs)
  world.pass(30 * MINUTE_MS, 500)
  world.nodes[0]?.addMissed([old], world.nowMs)
  world.pass(59 * MINUTE_MS, 500)
  expect([world.dropped, world.nodes.map(({ size }) => size)]).toEqual([['early expired'], [1, 1]])
  world.pass(2 * MINUTE_MS, 500)
  expect(world.dropped).toEqual(['early expired', 'old expired'])
  expect(world.nodes.map(({ size }) => size)).toEqual([0, 0])
})

test('WebhookQueue: a node that is not the leader drops a queued event after two hours', () => {
  const world = new World(2)
  world.nodes[1]?.add(event('e1'), world.nowMs)
  world.pass(119 * MINUTE_MS, 500)
  expect(world.nodes[1]?.size).toBe(1)
  world.pass(2 * MINUTE_MS, 500)
  expect([world.dropped, world.nodes[1]?.size]).toEqual([[], 0])
})
