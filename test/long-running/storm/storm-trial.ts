import type { LogLine } from '#cli/test-cluster/log-line.ts'
import { Ticker } from '../ticker.ts'
import { StormFleet, type StormFleetOptions } from './storm-fleet.ts'
import { describeUsage } from './storm-usage.ts'
import { TunnelTracker } from './tunnel-tracker.ts'

const LOOK_MS = 500
const SAY_MS = 5_000

export interface StormOptions extends StormFleetOptions {
  /** A phase is given up after this time. */
  readonly limitMs: number
  /** How long the tunnels are watched after all have connected. */
  readonly watchMs: number
  readonly say: (line: string) => void
}

/** Times count from the beginning of the phase; undefined: not within the limit. */
export interface StormPhase {
  readonly name: string
  /** Every endpoint had a tunnel. */
  readonly servedMs: number | undefined
  /** Every endpoint had tunnels to two nodes. */
  readonly completeMs: number | undefined
  /** Tunnels that broke off at nodes that were not killed. */
  readonly lost: number
  /** Where the time went until all tunnels were connected. */
  readonly usage: string
}

/** Starts all agents at once, and kills the oldest node when they are connected. */
export async function runStorm(options: StormOptions): Promise<readonly StormPhase[]> {
  const fleet = new StormFleet(options)
  const ticker = new Ticker()
  try {
    await fleet.startCluster()
    fleet.startAgents()
    return await Promise.race([new StormTrial(fleet, ticker, options).run(), fleet.failed()])
  } finally {
    ticker.stop()
    await fleet.stop()
  }
}

class StormTrial {
  private readonly fleet: StormFleet
  private readonly options: StormOptions
  private readonly ticker: Ticker
  private readonly tracker = new TunnelTracker()
  /** How often each warning was logged in this phase. */
  private readonly warnings = new Map<string, number>()

  constructor(fleet: StormFleet, ticker: Ticker, options: StormOptions) {
    this.ticker = ticker
    this.fleet = fleet
    this.options = options
    for (const node of fleet.nodes)
      node.process.onLine((line) => this.tracker.onLogLine(node.name, line))
    for (const one of [...fleet.nodes, ...fleet.agents])
      one.process.onLine((line) => this.noteWarning(line))
  }

  async run(): Promise<readonly StormPhase[]> {
    const start = await this.phase('start')
    if (start.completeMs === undefined) return [start]
    const [oldest] = this.fleet.nodes
    this.tracker.kill(oldest.name)
    const [, killed] = await Promise.all([oldest.stop('SIGKILL'), this.phase('kill -9')])
    return [start, killed]
  }

  private async phase(name: string): Promise<StormPhase> {
    const { agents, listenersPerAgent, limitMs, watchMs, say } = this.options
    const endpoints = agents * listenersPerAgent
    const startedMs = performance.now()
    const readUsage = await this.trackUsage()
    const progress = setInterval(() => {
      void readUsage().then((usage) => this.printProgress(name, startedMs, usage))
    }, SAY_MS).unref()
    let servedMs: number | undefined
    let completeMs: number | undefined
    while (completeMs === undefined && performance.now() - startedMs < limitMs) {
      await this.ticker.after(LOOK_MS)
      const { served, complete } = this.tracker.count()
      if (served === endpoints) servedMs ??= performance.now() - startedMs
      if (complete === endpoints) completeMs = performance.now() - startedMs
    }
    const usage = await readUsage()
    if (completeMs !== undefined) await this.ticker.after(watchMs)
    clearInterval(progress)
    const { losses, lostCount: lost } = this.tracker
    for (const [text, count] of this.warnings) say(`  ${count} × ${text}`)
    for (const [reason, count] of losses) say(`  ${count} × lost: ${reason}`)
    this.warnings.clear()
    losses.clear()
    return { name, servedMs, completeMs, lost, usage }
  }

  /** Returns a function that describes the usage since this call. */
  private async trackUsage(): Promise<() => Promise<string>> {
    const countTunnels = (): number => {
      const { served, complete } = this.tracker.count()
      return served + complete
    }
    const tunnelsBefore = countTunnels()
    const before = await this.fleet.sampleUsage()
    return async () =>
      describeUsage(before, await this.fleet.sampleUsage(), countTunnels() - tunnelsBefore)
  }

  private printProgress(name: string, startedMs: number, usage: string): void {
    const { served, complete } = this.tracker.count()
    this.options.say(
      `${name}, ${Math.round((performance.now() - startedMs) / 1_000)} s: ` +
        `${served} first and ${complete} second tunnels, ` +
        `${this.tracker.lostCount} lost\n  ${usage}`,
    )
  }

  private noteWarning({ fields: { level, msg, reason = '' } }: LogLine): void {
    if (level !== 'warn' && level !== 'error') return
    const text = `${String(msg)} ${String(reason)}`.replaceAll(/127\.0\.0\.1:\d+/g, 'loopback')
    this.warnings.set(text, (this.warnings.get(text) ?? 0) + 1)
  }
}
