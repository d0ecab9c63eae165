import { type Addresses, LOOKUPS_MAX, type ResolverProcess } from './resolver-process.ts'

/** How often the resolver tries to cancel abandoned lookups. */
export const SWEEP_MS = 1_000

interface Question {
  readonly name: string
  readonly answer: (outcome: Addresses | Error) => void
}

/** One caller's usage. Exists while the caller holds a thread or is waiting for one. */
interface Share {
  /** Running lookups that this caller started, including those it has abandoned. */
  threads: number
  readonly waiting: Set<Question>
}

/**
 * Shares a ResolverProcess's threads fairly among callers. A caller may start a lookup only while
 * it holds fewer threads than are free. Otherwise its query is queued. The first caller thus gets
 * at most half of the threads, the next gets half of the rest, and some stay free for callers with
 * few names:
 *
 *     a ████████████████████████████████ b ████████████████ free ················
 *
 * Queries for the same name share one lookup. An abandoned lookup counts against the caller that
 * started it until it finishes. Once only abandoned lookups remain, they are cancelled by
 * restarting the process.
 */
export class NameResolver {
  private readonly process: Pick<ResolverProcess, 'lookup' | 'restart' | 'stop'>
  /** Maps each name with a running lookup to the queries waiting for it. */
  private readonly running = new Map<string, Set<Question>>()
  /** Usage by caller, in round-robin order. */
  private readonly shares = new Map<string, Share>()
  private sweeper: NodeJS.Timeout | undefined

  constructor(process: NameResolver['process']) {
    this.process = process
  }

  /** Calls `callback` once, asynchronously. Returns a function that cancels the query. */
  resolve(name: string, caller: string, answer: Question['answer']): () => void {
    const question = { name, answer }
    const share = this.shares.get(caller) ?? { threads: 0, waiting: new Set() }
    if (this.running.get(name)?.add(question) === undefined) {
      share.waiting.add(question)
      this.shares.set(caller, share)
      this.serve(caller, share)
    }
    return () => {
      if (share.waiting.delete(question)) this.serve(caller, share)
      else if (this.running.get(name)?.delete(question) === true) this.sweepSoon()
    }
  }

  /** Stops the resolver process. Pending queries are never answered. */
  close(): void {
    clearTimeout(this.sweeper)
    this.running.clear()
    this.shares.clear()
    this.process.stop()
  }

  private serveAll(): void {
    for (const [caller, share] of Array.from(this.shares)) this.serve(caller, share)
  }

  /** Starts as many of a caller's queued lookups as its quota allows. */
  private serve(caller: string, share: Share): void {
    for (const question of share.waiting) {
      if (this.running.get(question.name)?.add(question) === undefined) {
        if (share.threads >= LOOKUPS_MAX - this.running.size) break
        this.begin(question, share)
        this.shares.delete(caller)
        this.shares.set(caller, share)
      }
      share.waiting.delete(question)
    }
    if (share.threads === 0 && share.waiting.size === 0) this.shares.delete(caller)
  }

  private begin(question: Question, share: Share): void {
    const questions = new Set([question])
    this.running.set(question.name, questions)
    share.threads += 1
    this.process.lookup(question.name, (outcome) => {
      if (this.running.get(question.name) !== questions) return
      this.running.delete(question.name)
      share.threads -= 1
      for (const { answer } of questions) answer(outcome)
      this.serveAll()
    })
  }

  private sweepSoon(): void {
    this.sweeper ??= setTimeout(() => this.sweep(), SWEEP_MS).unref()
  }

  private sweep(): void {
    this.sweeper = undefined
    const abandoned = [...this.running.values()].filter(({ size }) => size === 0).length
    if (abandoned === 0) return
    if (abandoned < this.running.size) return this.sweepSoon()
    this.process.restart()
    this.running.clear()
    for (const share of this.shares.values()) share.threads = 0
    this.serveAll()
  }
}
