import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { Worker } from 'node:worker_threads'
import { FairQueue } from '../../../auth/fair-queue.ts'
import { clientNetwork } from '../../../std/client-network.ts'
import { GuessBudget } from './guess-budget.ts'

/** The source of bcryptjs. Constant of a bundle (scripts/bundle-program.ts), which has no files. */
declare const PIKO_BCRYPT: string | undefined

/** Runs behind the source of the library. */
const ANSWER = `;
const { parentPort } = require('node:worker_threads')
parentPort.on('message', ([password, hash]) =>
  parentPort.postMessage(exports.compareSync(password, hash)))`

export const WAITING_MAX = 64

/** `busy`: too many wait, or the thread failed. `limited`: the client's GuessBudget is spent. */
export type Comparison = 'same' | 'different' | 'busy' | 'limited'

interface Check {
  readonly client: string
  readonly password: string
  readonly hash: string
  readonly done: (comparison: Comparison) => void
}

/**
 * Compares passwords with their hashes on one thread of its own, since one check may take seconds.
 * The thread starts with the first check. Clients take turns.
 */
export class BcryptThread {
  private readonly waiting = new FairQueue<Check>(WAITING_MAX)
  private readonly guesses = new GuessBudget()
  private readonly failed: (error: Error) => void
  private thread: Worker | undefined
  private running: Check | undefined
  private runningSinceMs = 0

  constructor(failed: (error: Error) => void) {
    this.failed = failed
  }

  async compare(password: string, hash: string, address: string): Promise<Comparison> {
    const client = clientNetwork(address)
    if (this.guesses.isSpent(client, performance.now())) return 'limited'
    return new Promise((done) => {
      this.waiting.add(client, { client, password, hash, done })?.done('busy')
      this.runNext()
    })
  }

  private runNext(): void {
    if (this.running !== undefined) return
    this.runningSinceMs = performance.now()
    this.running = this.waiting.next()
    while (this.running && this.guesses.isSpent(this.running.client, this.runningSinceMs)) {
      this.running.done('limited')
      this.running = this.waiting.next()
    }
    if (this.running === undefined) return this.thread?.unref()
    this.thread ??= this.started()
    this.thread.ref()
    this.thread.postMessage([this.running.password, this.running.hash], [])
  }

  private finish(comparison: Comparison): void {
    if (this.running !== undefined && comparison === 'different') {
      const nowMs = performance.now()
      this.guesses.charge(this.running.client, nowMs - this.runningSinceMs, nowMs)
    }
    this.running?.done(comparison)
    this.running = undefined
    this.runNext()
  }

  private started(): Worker {
    return new Worker(`var exports = {}, module;${librarySource()}${ANSWER}`, { eval: true })
      .on('message', (isSame: boolean) => this.finish(isSame ? 'same' : 'different'))
      .on('error', this.failed)
      .once('exit', () => {
        this.thread = undefined
        this.finish('busy')
      })
  }
}

function librarySource(): string {
  if (typeof PIKO_BCRYPT !== 'undefined') return PIKO_BCRYPT
  return readFileSync(createRequire(import.meta.url).resolve('bcryptjs'), 'utf8')
}
