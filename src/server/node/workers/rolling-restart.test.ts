import { expect, test } from 'vitest'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import type { Worker } from './worker-group.ts'
import { RollingRestart, type RestartablePool } from './rolling-restart.ts'

/** A pool of names: `old-1`, `old-2`, then `new-1`, … */
class NamedPool implements RestartablePool {
  readonly count = 2
  readonly steps: string[] = []
  readonly workers = { all: () => this.present }
  isShuttingDown = false
  canLaunch = true
  endsAfter = Number.POSITIVE_INFINITY
  private present = [1, 2].map((nth) => workerOf(`old-${nth}`, 0))
  private launched = 0

  async launch(): Promise<void> {
    if (!this.canLaunch) throw new Error('out of memory')
    const id = `new-${++this.launched}`
    this.present.push(workerOf(id, 1))
    this.steps.push(`start ${id}`)
  }

  async retire(worker: Worker): Promise<void> {
    this.present = this.present.filter((one) => one !== worker)
    this.steps.push(`end ${worker.id}`)
    this.isShuttingDown = this.steps.length >= this.endsAfter
  }
}

function workerOf(id: string, version: number): Worker {
  return { id, version, isRetiring: false } as Worker
}

test('RollingRestart: replaces workers one at a time, starting each new worker before stopping an old one', async () => {
  const pool = new NamedPool()
  await pool.launch()
  const logger = new RecordingLogger()
  await new RollingRestart(pool, logger).run(() => 1)
  expect(pool.steps).toEqual(['start new-1', 'end old-1', 'start new-2', 'end old-2'])
  expect(logger.messages).toEqual(['workers replaced'])
})

test('RollingRestart: does nothing and logs nothing if no worker is outdated', async () => {
  const pool = new NamedPool()
  const logger = new RecordingLogger()
  await new RollingRestart(pool, logger).run(() => 0)
  expect([pool.steps, logger.messages]).toEqual([[], []])
})

test('RollingRestart: stops if a new worker fails to start, and resumes on the next run', async () => {
  const pool = new NamedPool()
  pool.canLaunch = false
  const logger = new RecordingLogger()
  const roll = new RollingRestart(pool, logger)
  await roll.run(() => 1)
  expect(pool.steps).toEqual([])
  expect(logger.entries).toMatchObject([{ level: 'error', fields: { reason: 'out of memory' } }])
  pool.canLaunch = true
  await roll.run(() => 1)
  expect(pool.steps.filter((step) => step.startsWith('end'))).toEqual(['end old-1', 'end old-2'])
})

test('RollingRestart: stops when the node shuts down', async () => {
  const pool = new NamedPool()
  pool.endsAfter = 1
  await new RollingRestart(pool, new RecordingLogger()).run(() => 1)
  expect(pool.steps).toEqual(['start new-1', 'end old-1'])
})
