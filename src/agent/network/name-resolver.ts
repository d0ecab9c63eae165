import { type Addresses, LOOKUPS_MAX, type ResolverProcess } from './resolver-process.ts'

/** How often the resolver tries to end the look-ups that nobody waits for. */
export const SWEEP_MS = 1_000

interface Question {
  readonly name: string
  readonly answer: (outcome: Addresses | Error) => void
}

/** The use of one caller. It exists while the caller holds a thread or waits for one. */
interface Share {
  /** The look-ups that it began and that still run, whether it waits for them or not. */
  threads: number
  readonly waiting: Set<Question>
}

/**
 * Shares the threads of a ResolverProcess among callers. A caller begins a look-up only while it
 * holds fewer threads than are free; its further names wait. So one caller gets half of the threads
 * at most, the next one half of the rest, and some stay free for callers with few names:
 *
 *     a ████████████████████████████████ b ████████████████ free ················
 *
 * Questions for the same name share one look-up. A look-up that nobody waits for counts for the
 * caller that began it until it ends. It ends with its process, as soon as that harms no other.
 */
export class NameResolver {
  private readonly process: Pick<ResolverProcess, 'lookup' | 'restart' | 'stop'>
  /** By name: the questions that wait for its running look-up. */
  private readonly running = new Map<string, Set<Question>>()
  /** By caller, in the order of their turns. */
  private readonly shares = new Map<string, Share>()
  private sweeper: NodeJS.Timeout | undefined

  constructor(process: NameResolver['process']) {
    this.process = process
  }

  /** Calls `answer` once, and later. Returns a function that cancels the question. */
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

  /** Ends the process. No question gets an answer. */
  close(): void {
    clearTimeout(this.sweeper)
    this.running.clear()
    this.shares.clear()
    this.process.stop()
  }

  private serveAll(): void {
    for (const [caller, share] of Array.from(this.shares)) this.serve(caller, share)
  }

  /** Begins as many look-ups of a caller as it may have. */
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
