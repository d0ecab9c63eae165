import { deepStrictEqual, ok } from 'node:assert/strict'
import fc from 'fast-check'
import { checksum } from '#core/gossip/checksum.ts'
import { decodeMessage, MESSAGE_KINDS, MessageWriter } from '#core/gossip/codec.ts'
import { DEFAULT_GOSSIP_CONFIG, NODES_MAX, TOMBSTONES_MAX } from '#core/gossip/config.ts'
import { ADDRESS_KEY } from '#core/gossip/entry.ts'
import { Gossiper } from '#core/gossip/gossiper.ts'
import { NodeState } from '#core/gossip/node-state.ts'
import { seededRandom } from '#std/prng.ts'
import { damaged, mostly } from '../damage.ts'
import { fuzzTarget } from '../fuzz-target.ts'

const id = fc.constantFrom('self', 'a', 'b', 'c', '__proto__', 'x'.repeat(128))
const count = fc.oneof(fc.nat(20), fc.constantFrom(0, 1, 2 ** 31, Number.MAX_SAFE_INTEGER))
const mention = fc.record({
  id,
  generation: mostly(fc.nat(3), count),
  refutationCount: fc.nat(2),
  liveness: mostly(
    fc.constant('alive' as const),
    fc.constantFrom('dead' as const, 'left' as const),
  ),
  version: count,
  heartbeat: count,
})
const key = fc.constantFrom(ADDRESS_KEY, 'proxy_addr', 'endpoint:e', '__proto__', 'k')
const value = fc.constantFrom('127.0.0.1:7', '[::1]:7', 'name:7', '', '1', '-1', 'v'.repeat(256))
const changes = fc.array(fc.tuple(key, value, mostly(fc.constant(false), fc.constant(true))), {
  maxLength: 8,
})
const section = fc.tuple(mention, changes, mostly(fc.constant(0), fc.nat(3)))

interface MessageSpec {
  readonly kind: number
  readonly complete: boolean
  readonly advised: boolean
  readonly digestEntries: readonly (typeof mention extends fc.Arbitrary<infer Value>
    ? Value
    : never)[]
  readonly nodeDeltas: readonly (typeof section extends fc.Arbitrary<infer Value> ? Value : never)[]
}

const messageSpecs: fc.Arbitrary<MessageSpec> = fc.record({
  kind: fc.nat(MESSAGE_KINDS.length - 1),
  complete: fc.boolean(),
  advised: fc.boolean(),
  digestEntries: fc.array(mention, { maxLength: 6 }),
  nodeDeltas: fc.array(section, { maxLength: 4 }),
})

function write(spec: MessageSpec, echoedProof: number): Uint8Array {
  const kind = MESSAGE_KINDS[spec.kind] as (typeof MESSAGE_KINDS)[number]
  const writer = new MessageWriter({ kind, proof: 77, echoedProof }, 60_000)
  for (const one of spec.digestEntries) writer.digestEntry(one)
  for (const [owner, entries, from] of spec.nodeDeltas) {
    const state = new NodeState()
    state.upsert(ADDRESS_KEY, '10.0.0.3:1')
    for (const [name, text, isDeleted] of entries) {
      state.upsert(name, text)
      if (isDeleted) state.delete(name)
    }
    writer.writeNodeDelta(
      { ...owner, version: Math.max(owner.version, state.version) },
      state,
      from,
    )
  }
  if (spec.complete) writer.markComplete()
  if (spec.advised) writer.recommendSync()
  return writer.finish()
}

const framed = damaged(messageSpecs.map((spec) => write(spec, 1)))

/** Any bytes decode to a message or undefined. A decoded message survives a round trip. */
export const gossipCodec = fuzzTarget('gossip-codec', framed, (bytes) => {
  const whole = withChecksum(bytes)
  const message = decodeMessage(whole)
  if (message === undefined) return
  const writer = new MessageWriter(message, 1_000_000)
  for (const one of message.digestEntries) writer.digestEntry(one)
  if (message.complete) writer.markComplete()
  if (message.shouldSync) writer.recommendSync()
  deepStrictEqual(decodeMessage(writer.finish()), { ...message, nodeDeltas: [] })
})

const step = fc.record({
  spec: messageSpecs,
  damage: mostly<Uint8Array | undefined>(fc.constant(undefined), framed),
  from: fc.constantFrom('10.0.0.1:1', '10.0.0.2:1'),
  isProven: fc.constantFrom(true, true, true, false),
  isStream: fc.boolean(),
  waitMs: fc.constantFrom(0, 10, 100, 5_000, 100_000),
})

/** A malicious member: for any messages, the node continues within its limits. */
export const gossipNode = fuzzTarget(
  'gossip-node',
  fc.tuple(fc.array(step, { maxLength: 25 }), fc.nat()),
  ([steps, seed]) => {
    const world = new World(seed)
    for (const one of steps) {
      world.nowMs += one.waitMs
      world.gossiper.tick(world.nowMs)
      const echo = one.isProven ? world.proofFor(one.from) : 1
      const bytes = one.damage === undefined ? write(one.spec, echo) : withChecksum(one.damage)
      world.hear(one.from, bytes, { isStream: one.isStream })
    }
  },
)

class World {
  readonly gossiper: Gossiper
  nowMs = 0
  private readonly proofs = new Map<string, number>()
  private sentBytes = 0

  constructor(seed: number) {
    this.gossiper = new Gossiper(
      {
        id: 'self',
        config: { ...DEFAULT_GOSSIP_CONFIG, address: '10.9.9.9:9', generation: 1, join: ['j'] },
        random: seededRandom(seed),
        host: {
          send: (address, packet) => this.sent(address, packet),
          requestSync: () => {},
          resolve: () => {},
          event: () => {},
        },
      },
      0,
    )
    this.gossiper.upsertLocal('endpoint:own', '1')
  }

  /** The proof that this address would send back after receiving a packet. */
  proofFor(address: string): number {
    this.gossiper.contact([address], this.nowMs)
    return this.proofs.get(address) ?? 1
  }

  hear(from: string, bytes: Uint8Array, { isStream }: { isStream: boolean }): void {
    const { cluster } = this.gossiper
    const before = this.sentBytes
    const echo = decodeMessage(bytes)?.echoedProof
    if (isStream) this.gossiper.receiveSync(bytes, this.nowMs)
    else this.gossiper.receivePacket(from, bytes, this.nowMs)
    if (!isStream && (echo === 0 || echo === 1)) {
      ok(
        this.sentBytes - before <= bytes.length,
        'an unproven address gets no more bytes than it sent',
      )
    }
    ok(cluster.size <= NODES_MAX && cluster.tombstones.size <= TOMBSTONES_MAX)
    ok(cluster.self.state.get('endpoint:own') === '1', 'no peer changes the keys of this node')
  }

  private sent(address: string, packet: Uint8Array): void {
    this.sentBytes += packet.length
    ok(packet.length <= DEFAULT_GOSSIP_CONFIG.packetBytesMax)
    const message = decodeMessage(packet)
    ok(message !== undefined, 'sent packets can be decoded')
    this.proofs.set(address, message.proof)
  }
}

function withChecksum(bytes: Uint8Array): Uint8Array {
  const whole = bytes.slice()
  const sum = checksum(whole, 4)
  for (let i = 0; i < Math.min(4, whole.length); i++) whole[i] = sum >>> (24 - 8 * i)
  return whole
}
