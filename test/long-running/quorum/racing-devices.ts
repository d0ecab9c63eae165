import { randomInt } from 'node:crypto'
import { join } from 'node:path'
import { enroll } from '#sdk/index.ts'
import type { ServerNode } from '../cluster/process-cluster.ts'
import type { QuorumCluster } from './quorum-cluster.ts'

const RACE_INTERVAL_MS = 400
const RACES_IN_FLIGHT_MAX = 4
const RETRY_MS = 500

/** Keeps creating single-use join keys, and races three devices for each at different nodes. */
export class RacingDevices {
  private readonly cluster: QuorumCluster
  private readonly admitted: string[] = []
  /** Counts the attempts that devices had to repeat, by error. */
  private readonly retries: Record<string, number> = {}
  private timer: NodeJS.Timeout | undefined
  private keyCount = 0
  private racesInFlight = 0
  private slowestMs = 0

  constructor(cluster: QuorumCluster) {
    this.cluster = cluster
  }

  start(): void {
    this.timer = setInterval(() => {
      if (this.racesInFlight >= RACES_IN_FLIGHT_MAX) return
      this.racesInFlight += 1
      void this.race().finally(() => (this.racesInFlight -= 1))
    }, RACE_INTERVAL_MS)
  }

  stop(): void {
    clearInterval(this.timer)
  }

  async canEnrollAtEveryNode(): Promise<boolean> {
    const probes = this.cluster.nodes.map(async (node) => {
      const { key, prefix } = await this.createKey(node)
      return key !== undefined && (await this.attempt(node, `${prefix}-probe`, key)) === 'enrolled'
    })
    return (await Promise.all(probes)).every(Boolean)
  }

  /** Checks that every node has all admitted devices, and at most one device for each key. */
  async verify(): Promise<void> {
    const { cluster, admitted } = this
    this.stop()
    await cluster.waitUntil('all races are decided', () => this.racesInFlight === 0)
    for (const node of cluster.nodes) {
      await cluster.waitUntil(`${node.name} has every admitted device`, async () => {
        const names = (await node.exportRecords('agent')).map(({ key }) => key)
        const prefixes = names.map((name) => name.split('-')[0])
        const reused = prefixes.find((prefix, i) => prefixes.indexOf(prefix) !== i)
        if (reused !== undefined) throw new Error(`${node.name} has two devices for ${reused}`)
        return admitted.every((name) => names.includes(name))
      })
    }
    cluster.log(`${admitted.length} enrolled; slowest race: ${Math.round(this.slowestMs)} ms`)
    console.log('retried attempts:', this.retries)
  }

  private async race(): Promise<void> {
    const offset = randomInt(60)
    const { key, prefix } = await this.createKey(this.pickNode(offset))
    if (key === undefined) return
    const startMs = performance.now()
    const racers = [0, 1, 2].map(async (racer) => {
      for (let turn = offset + racer; ; turn++) {
        const outcome = await this.attempt(this.pickNode(turn), `${prefix}-${racer}`, key)
        if (outcome !== undefined) return outcome
        await this.cluster.ticker.after(RETRY_MS)
      }
    })
    const outcomes = await Promise.all(racers)
    this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs)
    if (outcomes.filter((outcome) => outcome === 'enrolled').length !== 1) {
      this.cluster.failures.push(`${prefix} must admit one device: ${outcomes.join('; ')}`)
    }
  }

  private pickNode(index: number): ServerNode {
    const ready = this.cluster.readyNodes
    return ready[index % ready.length] ?? this.cluster.nodes[0]
  }

  private async createKey(node: ServerNode) {
    const prefix = `key${++this.keyCount}`
    const { key } = await node.api('join-keys', { names: `${prefix}-*`, uses: 1 })
    return { key, prefix }
  }

  /** Resolves with `enrolled`, a permanent rejection, or undefined after a retryable error. */
  private async attempt(node: ServerNode, name: string, joinKey: string) {
    const stateDir = join(this.cluster.directory, 'devices', name)
    try {
      await enroll({ url: node.url('upstream'), name, joinKey, stateDir })()
      this.admitted.push(name)
      return 'enrolled'
    } catch (error) {
      if (!error.retryable) return error.message
      const reason = error.status === undefined ? error.code : error.message
      this.retries[reason] = (this.retries[reason] ?? 0) + 1
      return undefined
    }
  }
}
