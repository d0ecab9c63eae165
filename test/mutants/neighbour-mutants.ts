import type { Mutant } from './mutant.ts'

const NEIGHBOURS = ['test/contracts/session-isolation.test.ts']

/** Mutants by which one client or service hurts others. */
export const NEIGHBOUR_MUTANTS: readonly Mutant[] = [
  {
    name: 'late-frames-flood',
    file: 'src/core/yamux/session.ts',
    search: 'if (!this.streams.lateFrames.tryConsume(isData ? length : 0, this.streams.nowMs))',
    replace: '',
    why: 'Clients that cancel downloads of small pieces get the agent banned.',
    tests: NEIGHBOURS,
  },
  {
    name: 'small-payloads-flood',
    file: 'src/core/yamux/session.ts',
    search: ' && bytes.length !== this.decoder.remainingPayloadBytes',
    replace: '',
    why: 'A service that writes small pieces ends the tunnel of a Go agent.',
    tests: NEIGHBOURS,
  },
  {
    name: 'cancellations-of-clients-flood',
    file: 'src/core/yamux/session.ts',
    search: '? !this.hasClosed',
    replace: '? this.checkFloodLimit(kind)',
    why: 'A client that cancels many requests ends the tunnel.',
    tests: NEIGHBOURS,
  },
  {
    name: 'tiny-frames-reset',
    file: 'src/core/yamux/mux-stream.ts',
    search:
      'if (isBehind) this.coalescer ??= new ChunkCoalescer(TINY_FRAME_BYTES, TINY_FRAMES_MAX)',
    replace:
      'if (bytes.length < TINY_FRAME_BYTES && this.bufferedBytes > ' +
      "8_192 * bytes.length) this.evict('own')",
    why: 'A stream of small messages is cut when its client pauses.',
    tests: NEIGHBOURS,
  },
  {
    name: 'evicts-any-client',
    file: 'src/std/receive-budget.ts',
    search: 'b.clientBytes - a.clientBytes || ',
    replace: '',
    why: 'A client that reads nothing has the downloads of others cut.',
    tests: ['src/std/receive-budget.test.ts'],
  },
  {
    name: 'shared-http2-floods',
    file: 'src/core/http2/flood-guard.ts',
    search: 'if (this.isShared && CLIENT_TRIGGERED_KINDS.has(kind)) return true',
    replace: '',
    why: 'One client ends the connection of a proxy, or the one to a service, for all.',
    tests: NEIGHBOURS,
  },
  {
    name: 'small-pieces-not-joined',
    file: 'src/io/mux/frame-batch.ts',
    search: 'const COALESCE_BYTES_MAX = 256',
    replace: 'const COALESCE_BYTES_MAX = 0',
    why: 'Nodes and agents of 0.3.0 take the frames of one client for a flood.',
    tests: ['src/io/mux/frame-batch.test.ts'],
  },
  {
    name: 'turn-never-ends',
    file: 'src/io/net/loop/loop-quota.ts',
    search: 'if (quota.isExhausted) {',
    replace: 'if (false) {',
    why: 'Costly reads of one client hold up all others.',
    tests: ['src/io/net/loop/loop-quota.test.ts'],
  },
  {
    name: 'members-are-free',
    file: 'src/server/proxy/client-limits.ts',
    search: 'return bytes + ELEMENT_COST_BYTES * elementCount',
    replace: 'return bytes',
    why: 'Heads with long lists cost ten times what they are charged.',
    tests: ['src/server/proxy/client-limits.test.ts'],
  },
]
