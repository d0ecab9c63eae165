import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { Worker } from 'node:worker_threads'
import { FairQueue } from '../../../auth/fair-queue.ts'
import { GuessBudget } from './guess-budget.ts'

/** The source of bcryptjs. Constant of a bundle (scripts/bundle-program.ts), which has no files. */
declare const PIKO_BCRYPT: string | undefined

/** Runs after the source of the library. */
const ANSWER = `;
const { parentPort } = require('node:worker_threads')
parentPort.on('message', ([password, hash]) =>
  parentPort.postMessage(exports.compareSync(password, hash)))`

export const WAITING_MAX = 64

/** `busy`: too many wait, or the thread failed. `limited`: the client's GuessBudget is spent. */
export type Comparison = 'same' | 'different' | 'busy' | 'limited'

export interface Question {
  /** As `clientNetwork` names it. */
  readonly client: string
  readonly password: string
  readonly hash: string
  /** Asked when the client has its turn: whether the password is right without a check. */
  readonly isKnown: () => boolean
}

interface Check extends Question {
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

  async compare(question: Question): Promise<Comparison> {
    const { client } = question
    if (this.guesses.isSpent(client, performance.now())) return 'limited'
    return new Promise((done) => {
      this.waiting.add(client, { ...question, done })?.done('busy')
      this.runNext()
    })
  }

  private runNext(): void {
    if (this.running !== undefined) return
    this.runningSinceMs = performance.now()
    this.running = this.nextToHash(this.runningSinceMs)
    if (this.running === undefined) return this.thread?.unref()
    this.thread ??= this.started()
    this.thread.ref()
    this.thread.postMessage([this.running.password, this.running.hash], [])
  }

  /** Answers the checks that need no thread, up to the first that does. */
  private nextToHash(nowMs: number): Check | undefined {
    for (let check = this.waiting.next(); check !== undefined; check = this.waiting.next()) {
      if (this.guesses.isSpent(check.client, nowMs)) check.done('limited')
      else if (check.isKnown()) check.done('same')
      else return check
    }
    return undefined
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
