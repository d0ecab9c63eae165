import { FrameDecoder } from '#core/yamux/decoder.ts'
import { Flag, FrameType, HEADER_BYTES, writeHeader } from '#core/yamux/frame.ts'
import type { Benchmark } from './benchmark.ts'

/** Frames per chunk, as if 32 connections each wrote a frame in the same event-loop iteration. */
const FRAMES = 32

function buildChunk(payloadBytes: number): Uint8Array {
  const frameBytes = HEADER_BYTES + payloadBytes
  const chunk = new Uint8Array(FRAMES * frameBytes)
  for (let frame = 0; frame < FRAMES; frame += 1) {
    const lead = (FrameType.data << 16) | Flag.fin
    writeHeader(chunk, frame * frameBytes, lead, 2 * frame + 2, payloadBytes)
  }
  return chunk
}

/**
 * Creates a benchmark that decodes frames from input split every `pieceBytes` bytes. Each frame
 * counts as one operation.
 */
function createDecodeBenchmark(name: string, payloadBytes: number, pieceBytes: number): Benchmark {
  const chunk = buildChunk(payloadBytes)
  const pieces: Uint8Array[] = []
  for (let offset = 0; offset < chunk.length; offset += pieceBytes) {
    pieces.push(chunk.subarray(offset, offset + pieceBytes))
  }
  return {
    name,
    run(count) {
      const decoder = new FrameDecoder()
      let sum = 0
      for (let done = 0; done < count; done += FRAMES) {
        for (const piece of pieces) {
          decoder.push(piece)
          for (let part = decoder.next(); part !== 'starved'; part = decoder.next()) {
            sum += part === 'frame' ? decoder.streamId : decoder.payload.length
          }
        }
      }
      return sum
    },
  }
}

export const benchmarks: readonly Benchmark[] = [
  createDecodeBenchmark('decode a frame of 300 B', 300, Number.MAX_SAFE_INTEGER),
  createDecodeBenchmark('decode a frame without payload', 0, Number.MAX_SAFE_INTEGER),
  createDecodeBenchmark('decode a frame of 16 KiB in chunks of 64 KiB', 16_384, 65_536),
  createDecodeBenchmark('decode a frame of 300 B in chunks of 100 B', 300, 100),
]
