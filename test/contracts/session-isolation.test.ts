import fc from 'fast-check'
import { expect, test } from 'vitest'
import { CoreChain, FRAMINGS, HELD_BYTES_MAX } from '../support/fakes/core-chain.ts'
import { repetitions } from '../support/runner/repetitions.ts'

// Whatever clients and services do within the protocols, they hurt nobody else.

const WINDOW_BYTES = 256 * 1024
const TURNS_MAX = 3_000

/** Every body is a part of this, so that a lost or repeated byte shows. */
const PATTERN = Uint8Array.from({ length: 4 * WINDOW_BYTES }, (_, i) => i % 251)

/** One direction of a request: how its writer cuts the body, and when its reader begins. */
const flows = fc.record({
  chunkBytes: fc.oneof(fc.integer({ min: 1, max: 16 }), fc.integer({ min: 1, max: 70_000 })),
  pieces: fc.oneof(fc.nat(10), fc.nat(6_000)),
  perTurn: fc.constantFrom(7, 300, 6_000),
  readsFrom: fc.oneof(fc.constant(0), fc.nat(600)),
})
const requests = fc.record({
  up: flows,
  down: flows,
  cancel: fc.option(fc.record({ by: fc.constantFrom('client', 'service'), turn: fc.nat(30) })),
})
const scenarios = fc.record({
  framing: fc.constantFrom(...Object.keys(FRAMINGS)),
  delayTurns: fc.nat(10),
  /** The tunnel delivers nothing for so many turns, and then all that it has held. */
  outage: fc.record({ from: fc.nat(40), turns: fc.nat(100) }),
  requests: fc.array(requests, { maxLength: 8 }),
  /** Requests of one client whose responses it never reads. */
  unread: fc.constantFrom(0, 0, (2 * HELD_BYTES_MAX) / WINDOW_BYTES),
  /** Requests that one client opens and cancels in each of the first 100 turns. */
  cancelsPerTurn: fc.constantFrom(0, 0, 0, 3),
})

const EMPTY = { chunkBytes: 1, pieces: 0, perTurn: 1, readsFrom: 0 }
const STEADY = { chunkBytes: 5_000, pieces: 150, perTurn: 1, readsFrom: 0 }
const TINY = { chunkBytes: 1, pieces: 6_000, perTurn: 300, readsFrom: 0 }
const LARGE = { chunkBytes: 65_536, pieces: 16, perTurn: 16, readsFrom: Infinity }
const BYSTANDER = { up: STEADY, down: { ...STEADY, readsFrom: 100 }, cancel: null }

/** A client's or a service's end of a request. */
class Participant {
  sentBytes = 0
  receivedBytes = 0
  outcome = 'unfinished'
  private owedBytes = 0
  private isFull = false
  private hasEnded = false

  constructor(
    private readonly end,
    private readonly writes,
    private readonly reads,
    private readonly cancelTurn,
  ) {
    end.attach({
      data: (bytes) => this.received(bytes),
      end: () => this.settle(this.receivedBytes === bytesOf(reads) ? 'whole' : 'cut'),
      drain: () => (this.isFull = false),
      reset: (why) => this.settle(why),
    })
  }

  turn(turn) {
    const { end, writes } = this
    if (turn >= this.cancelTurn) {
      end.reset()
      return
    }
    const { owedBytes } = this
    if (turn >= this.reads.readsFrom && owedBytes > 0) {
      this.owedBytes = 0
      end.stream.consumed(owedBytes)
    }
    const totalBytes = bytesOf(writes)
    for (let i = 0; i < writes.perTurn && this.sentBytes < totalBytes && !this.isFull; i++) {
      const from = this.sentBytes
      this.sentBytes = Math.min(totalBytes, from + writes.chunkBytes)
      this.isFull = !end.stream.write(PATTERN.subarray(from, this.sentBytes))
    }
    // Each direction ends by itself, often long before the other one.
    if (this.sentBytes === totalBytes && !this.hasEnded) end.stream.end()
    this.hasEnded = this.sentBytes === totalBytes
  }

  private received(bytes) {
    const expected = PATTERN.subarray(this.receivedBytes, this.receivedBytes + bytes.length)
    if (Buffer.compare(bytes, expected) !== 0) this.settle('garbled')
    this.receivedBytes += bytes.length
    this.owedBytes += bytes.length
  }

  private settle(outcome) {
    if (this.outcome === 'unfinished') this.outcome = outcome
  }
}

function bytesOf({ chunkBytes, pieces }) {
  return Math.min(PATTERN.length, chunkBytes * pieces)
}

function play(scenario) {
  const { outage, unread, cancelsPerTurn } = scenario
  const planned = [
    ...[BYSTANDER, ...scenario.requests].map(({ up, down, cancel }, i) => ({
      up,
      down,
      cancel,
      client: `c${i}`,
    })),
    ...Array.from({ length: unread }, () => ({ up: EMPTY, down: LARGE, client: 'hoarder' })),
  ]
  const participants = []
  /** Those that must get a whole message. */
  const innocent = []
  const join = (end, { up, down, cancel }, side) => {
    const [writes, reads] = side === 'client' ? [up, down] : [down, up]
    const participant = new Participant(
      end,
      writes,
      reads,
      cancel?.by === side ? cancel.turn : Infinity,
    )
    participants.push(participant)
    if (cancel === null) innocent.push(participant)
  }
  let served = 0
  // Requests reach the service in their order: none is cancelled before all have left the client.
  const chain = new CoreChain(scenario, (end) => {
    const request = planned[served++]
    if (request === undefined) end.attach({ data() {}, end() {}, drain() {}, reset() {} })
    else join(end, request, 'service')
  })
  for (const request of planned) join(chain.open(request.client), request, 'client')
  const isOver = () =>
    served >= planned.length && innocent.every(({ outcome }) => outcome !== 'unfinished')
  for (let turn = 0; turn < TURNS_MAX && chain.ends.length === 0 && !isOver(); turn++) {
    for (let left = turn < 100 ? cancelsPerTurn : 0; left > 0; left--)
      chain.open('canceller').reset()
    for (const wire of chain.tunnelWires) {
      wire.isDown = turn >= outage.from && turn < outage.from + outage.turns
    }
    for (const participant of participants) participant.turn(turn)
    chain.turn()
  }
  return { ends: chain.ends, outcomes: [...new Set(innocent.map(({ outcome }) => outcome))] }
}

const QUIET = {
  framing: 'go',
  delayTurns: 2,
  outage: { from: 0, turns: 0 },
  requests: [],
  unread: 0,
  cancelsPerTurn: 0,
}
const HELD_UP = { ...QUIET, outage: { from: 8, turns: 50 } }
const twelve = (request) => Array.from({ length: 12 }, () => request)

/** Scenarios that reach each guard, whatever the seed. */
const AT_THE_GUARDS = [
  { ...HELD_UP, requests: twelve({ up: EMPTY, down: TINY, cancel: { by: 'client', turn: 9 } }) },
  { ...HELD_UP, requests: twelve({ up: TINY, down: EMPTY, cancel: { by: 'service', turn: 9 } }) },
  {
    ...QUIET,
    requests: [
      { up: EMPTY, down: { ...TINY, chunkBytes: 8, pieces: 60_000, readsFrom: 300 }, cancel: null },
    ],
  },
  { ...QUIET, unread: (2 * HELD_BYTES_MAX) / WINDOW_BYTES },
  { ...QUIET, cancelsPerTurn: 120 },
]

test(
  "no client or service behaviour closes a shared session or disrupts another client's request",
  { tags: 'slow' },
  () => {
    const examples = AT_THE_GUARDS.map((scenario) => [scenario])
    fc.assert(
      fc.property(scenarios, (scenario) => {
        expect(play(scenario)).toEqual({ ends: [], outcomes: ['whole'] })
      }),
      { examples, numRuns: examples.length + repetitions(10) },
    )
  },
)
