import { type Addresses, CONCURRENT_LOOKUPS_MAX, type ResolverProcess } from './resolver-process.ts'

/** How often the resolver tries to cancel lookups that no query is waiting for any more. */
export const SWEEP_INTERVAL_MS = 1_000

interface NameQuery {
  readonly name: string
  readonly callback: (result: Addresses | Error) => void
}

/**
 * One caller's share of the resolver threads. The entry exists while the caller has running or
 * queued lookups.
 */
interface CallerUsage {
  /** Number of resolver threads in use by this caller's lookups, including abandoned lookups. */
  threadCount: number
  readonly queuedQueries: Set<NameQuery>
}

/**
 * Shares a ResolverProcess's threads fairly among callers. A caller may start a lookup only while
 * it is using fewer threads than are currently free. Otherwise its query is queued. The first
 * caller thus gets at most half of the threads, the next gets half of the rest, and some stay free
 * for callers with few names:
 *
 *     a ████████████████████████████████ b ████████████████ free ················
 *
 * Queries for the same name share one lookup. A lookup is abandoned when all its queries are
 * cancelled. Until the lookup finishes, its thread still counts against the caller that started it.
 * Once only abandoned lookups remain, they are cancelled by restarting the process.
 */
export class NameResolver {
  private readonly process: Pick<ResolverProcess, 'lookup' | 'restart' | 'stop'>
  /** Maps each name with a running lookup to the queries waiting for it. */
  private readonly runningLookups = new Map<string, Set<NameQuery>>()
  /** Thread usage per caller, in round-robin order. */
  private readonly usageByCaller = new Map<string, CallerUsage>()
  private sweepTimer: NodeJS.Timeout | undefined

  constructor(process: NameResolver['process']) {
    this.process = process
  }

  /**
   * Resolves `name` and calls `callback` once, asynchronously. Returns a function that cancels the
   * query.
   */
  resolve(name: string, caller: string, callback: NameQuery['callback']): () => void {
    const query = { name, callback }
    const usage = this.usageByCaller.get(caller) ?? { threadCount: 0, queuedQueries: new Set() }
    if (this.runningLookups.get(name)?.add(query) === undefined) {
      usage.queuedQueries.add(query)
      this.usageByCaller.set(caller, usage)
      this.dispatch(caller, usage)
    }
    return () => {
      if (usage.queuedQueries.delete(query)) this.dispatch(caller, usage)
      else if (this.runningLookups.get(name)?.delete(query) === true) this.scheduleSweep()
    }
  }

  /** Stops the resolver process. The callbacks of pending queries are never called. */
  close(): void {
    clearTimeout(this.sweepTimer)
    this.runningLookups.clear()
    this.usageByCaller.clear()
    this.process.stop()
  }

  private dispatchAll(): void {
    for (const [caller, usage] of Array.from(this.usageByCaller)) this.dispatch(caller, usage)
  }

  /** Starts as many of a caller's queued lookups as its quota allows. */
  private dispatch(caller: string, usage: CallerUsage): void {
    for (const query of usage.queuedQueries) {
      if (this.runningLookups.get(query.name)?.add(query) === undefined) {
        if (usage.threadCount >= CONCURRENT_LOOKUPS_MAX - this.runningLookups.size) break
        this.startLookup(query, usage)
        this.usageByCaller.delete(caller)
        this.usageByCaller.set(caller, usage)
      }
      usage.queuedQueries.delete(query)
    }
    if (usage.threadCount === 0 && usage.queuedQueries.size === 0) this.usageByCaller.delete(caller)
  }

  private startLookup(query: NameQuery, usage: CallerUsage): void {
    const queries = new Set([query])
    this.runningLookups.set(query.name, queries)
    usage.threadCount += 1
    this.process.lookup(query.name, (result) => {
      if (this.runningLookups.get(query.name) !== queries) return
      this.runningLookups.delete(query.name)
      usage.threadCount -= 1
      for (const { callback } of queries) callback(result)
      this.dispatchAll()
    })
  }

  private scheduleSweep(): void {
    this.sweepTimer ??= setTimeout(() => this.sweep(), SWEEP_INTERVAL_MS).unref()
  }

  private sweep(): void {
    this.sweepTimer = undefined
    const abandonedCount = [...this.runningLookups.values()].filter(({ size }) => size === 0).length
    if (abandonedCount === 0) return
    if (abandonedCount < this.runningLookups.size) return this.scheduleSweep()
    this.process.restart()
    this.runningLookups.clear()
    for (const usage of this.usageByCaller.values()) usage.threadCount = 0
    this.dispatchAll()
  }
}
