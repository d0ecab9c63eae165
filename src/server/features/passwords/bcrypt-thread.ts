import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { Worker } from 'node:worker_threads'
import { FairQueue } from '#std/fair-queue.ts'
import { GuessBudget } from './guess-budget.ts'

/**
 * The bcryptjs source code. Defined only in the bundle (scripts/bundle-program.ts), which cannot
 * read it from a file.
 */
declare const PIKO_BCRYPT: string | undefined

/** The worker thread's script, appended to the library source. */
const WORKER_SCRIPT = `;
const { parentPort } = require('node:worker_threads')
parentPort.on('message', ([password, hash]) =>
  parentPort.postMessage(exports.compareSync(password, hash)))`

export const QUEUE_LENGTH_MAX = 64

/**
 * The result of a password check. `busy` means that the queue is full or the thread failed.
 * `limited` means that the client is rate-limited after too many wrong passwords.
 */
export type PasswordCheckResult = 'same' | 'different' | 'busy' | 'limited'

export interface PasswordCheck {
  /** The client's IP prefix, which identifies it for rate limiting. */
  readonly client: string
  readonly password: string
  readonly hash: string
  /**
   * Called when the check is dequeued. Returns true if the password has been verified in the
   * meantime, so that hashing can be skipped.
   */
  readonly isAlreadyVerified: () => boolean
}

interface QueuedCheck extends PasswordCheck {
  readonly done: (comparison: PasswordCheckResult) => void
}

/**
 * Verifies passwords against bcrypt hashes on a dedicated thread, since one check may take seconds.
 * The thread starts on first use. Clients are served round-robin.
 */
export class BcryptThread {
  private readonly queue = new FairQueue<QueuedCheck>()
  private readonly guessLimiter = new GuessBudget()
  private readonly onError: (error: Error) => void
  private thread: Worker | undefined
  private runningCheck: QueuedCheck | undefined
  private runningSinceMs = 0

  constructor(onError: (error: Error) => void) {
    this.onError = onError
  }

  async compare(request: PasswordCheck): Promise<PasswordCheckResult> {
    const { client } = request
    if (this.guessLimiter.isExhausted(client, performance.now())) return 'limited'
    return new Promise((done) => {
      const ticket = this.queue.add(client, { ...request, done })
      this.queue.evictAbove(QUEUE_LENGTH_MAX, ticket)?.done('busy')
      this.runNext()
    })
  }

  private runNext(): void {
    if (this.runningCheck !== undefined) return
    this.runningSinceMs = performance.now()
    this.runningCheck = this.dequeueNextCheck(this.runningSinceMs)
    if (this.runningCheck === undefined) return this.thread?.unref()
    this.thread ??= this.startWorker()
    this.thread.ref()
    this.thread.postMessage([this.runningCheck.password, this.runningCheck.hash], [])
  }

  /** Resolves the queued checks that need no hashing, and returns the first one that does. */
  private dequeueNextCheck(nowMs: number): QueuedCheck | undefined {
    for (let check = this.queue.next(); check !== undefined; check = this.queue.next()) {
      if (this.guessLimiter.isExhausted(check.client, nowMs)) check.done('limited')
      else if (check.isAlreadyVerified()) check.done('same')
      else return check
    }
    return undefined
  }

  private finish(comparison: PasswordCheckResult): void {
    if (this.runningCheck !== undefined && comparison === 'different') {
      const nowMs = performance.now()
      this.guessLimiter.charge(this.runningCheck.client, nowMs - this.runningSinceMs, nowMs)
    }
    this.runningCheck?.done(comparison)
    this.runningCheck = undefined
    this.runNext()
  }

  private startWorker(): Worker {
    return new Worker(`var exports = {}, module;${readLibrarySource()}${WORKER_SCRIPT}`, {
      eval: true,
    })
      .on('message', (isSame: boolean) => this.finish(isSame ? 'same' : 'different'))
      .on('error', this.onError)
      .once('exit', () => {
        this.thread = undefined
        this.finish('busy')
      })
  }
}

function readLibrarySource(): string {
  if (typeof PIKO_BCRYPT !== 'undefined') return PIKO_BCRYPT
  return readFileSync(createRequire(import.meta.url).resolve('bcryptjs'), 'utf8')
}
