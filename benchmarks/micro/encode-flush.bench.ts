import { FrameBatch } from '#io/mux/frame-batch.ts'
import { SlabPool } from '#io/mux/slab-pool.ts'
import type { Transport } from '#io/mux/transport.ts'
import { Flag } from '#core/yamux/frame.ts'
import type { Benchmark } from './benchmark.ts'

/** A transport that counts and discards all bytes, without backpressure. */
class NullTransport implements Transport {
  readonly mutatesBuffers = false
  readonly bufferedBytes = 0
  sentBytes = 0

  start(): void {}

  send(_pieces: readonly Uint8Array[], byteLength: number): void {
    this.sentBytes += byteLength
  }

  close(): void {}

  destroy(): void {}
}

/**
 * Creates a benchmark that encodes and flushes batches of `frames` data frames. Each frame counts
 * as one operation.
 */
function createEncodeBenchmark(name: string, payloadBytes: number, frames: number): Benchmark {
  const payload = Buffer.alloc(payloadBytes, 1)
  return {
    name,
    run(count) {
      const transport = new NullTransport()
      const batch = new FrameBatch(transport, new SlabPool())
      for (let done = 0; done < count; done += frames) {
        for (let id = 1; id <= frames; id += 1) batch.data(Flag.syn, 2 * id, payload)
        batch.flush()
      }
      return transport.sentBytes
    },
  }
}

export const benchmarks: readonly Benchmark[] = [
  createEncodeBenchmark('encode a frame of 300 B, 32 a flush', 300, 32),
  createEncodeBenchmark('encode and flush a frame of 300 B', 300, 1),
  createEncodeBenchmark('encode and flush a frame of 64 KiB by reference', 65_536, 1),
]
