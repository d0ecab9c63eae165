import { fileURLToPath } from 'node:url'
import { runBatch } from './fuzz-batch.ts'
import type { FuzzTarget } from './fuzz-target.ts'
import { TARGETS } from './targets.ts'

/** The program that runs one target: `fuzz-worker.ts <target> <seed> <milliseconds>`. */
export const WORKER_PROGRAM = fileURLToPath(import.meta.url)

/** The message that the program sends to its parent process. */
export interface WorkerProgress {
  /** The seed of the current batch. */
  readonly seed: number
  readonly inputs: number
  readonly failure?: string
}

const BATCH = 500
const RSS_BYTES_MAX = 600 * 1024 * 1024

/** Runs one target until the time is up. Each batch has its own seed. */
async function main([name, firstSeed, sliceMs]: readonly string[]): Promise<void> {
  const target = TARGETS.find((candidate) => candidate.name === name) as FuzzTarget
  const endMs = performance.now() + Number(sliceMs)
  let seed = Number(firstSeed)
  let inputs = 0
  while (performance.now() < endMs) {
    send({ seed, inputs })
    const failure = await runBatch(target, { seed, count: BATCH })
    if (failure !== undefined) {
      send({ seed, inputs, failure: failure.report })
      break
    }
    inputs += BATCH
    const { rss } = process.memoryUsage()
    if (rss > RSS_BYTES_MAX) {
      send({ seed, inputs, failure: `holds ${rss} bytes` })
      break
    }
    seed += 1
  }
  send({ seed, inputs })
  await target.dispose?.()
}

function send(progress: WorkerProgress): void {
  process.send?.(progress)
}

if (process.argv[1] === WORKER_PROGRAM) await main(process.argv.slice(2))
