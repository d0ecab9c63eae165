import { isDeepStrictEqual } from 'node:util'
import type { Operation } from '../linearizability/porcupine.ts'
import type { ServerNode } from '../cluster/process-cluster.ts'
import type { QuorumCluster } from './quorum-cluster.ts'

const ROUND_MS = 300
/** Keeps each network below its limit on services. */
const NETWORKS = 100

/**
 * Races the creation of network services at all nodes, and records the history. A service is a
 * write-once register, and its creation is a compare-and-set from absent. A GET may be stale, so it
 * counts as a read only if it finds the service.
 */
export class ServiceClients {
  readonly history: Operation[] = []
  private readonly cluster: QuorumCluster
  private readonly inFlight = new Set<Promise<unknown>>()
  private timer: NodeJS.Timeout | undefined
  private clock = 0
  private round = 0

  constructor(cluster: QuorumCluster) {
    this.cluster = cluster
  }

  /** Rounds do not wait for responses, so a frozen node wakes up to a backlog of stale requests. */
  start(): void {
    this.timer = setInterval(() => {
      this.round += 1
      for (const node of this.cluster.nodes) {
        // Older keys reveal a node that has missed or forgotten a commit.
        const age = Math.random() < 0.25 ? Math.floor(Math.random() * 50) : 0
        const request = this.create(node, `race-${Math.max(1, this.round - age)}`)
        this.inFlight.add(request)
        void request.finally(() => this.inFlight.delete(request))
      }
    }, ROUND_MS)
  }

  async stop(): Promise<void> {
    clearInterval(this.timer)
    await Promise.all(this.inFlight)
  }

  async canWriteAtEveryNode(): Promise<boolean> {
    const writes = this.cluster.nodes.map(async (node) => this.create(node, `probe-${this.clock}`))
    return (await Promise.all(writes)).every(Boolean)
  }

  /** Reads every key once the nodes have converged, which reveals lost writes. */
  async readAll(): Promise<void> {
    const start = this.clock++
    let copies: Map<string, string>[] = []
    await this.cluster.waitUntil('all nodes have the same services', async () => {
      copies = await Promise.all(this.cluster.nodes.map(readTargets))
      return copies.every((copy) => isDeepStrictEqual(copy, copies[0]))
    })
    for (const key of new Set(this.history.map((operation) => operation.key))) {
      const value = copies[0].get(key) ?? null
      this.history.push({ type: 'read', key, value, start, end: this.clock++ })
    }
  }

  private async create(node: ServerNode, key: string): Promise<boolean> {
    const start = this.clock++
    const [value, via] = [`host-${start}.invalid:1`, `site-${start % NETWORKS}`]
    const body = { id: key, via, target: value, protocol: 'tcp' }
    const { status, error } = await node.api('services', body)
    const details = { node: node.name, time: new Date(), error }
    const swap = { type: 'swap', key, start, expected: null, value, ...details } as const
    if (status === 200) this.history.push({ ...swap, outcome: 'ok', end: this.clock++ })
    else if (error === `the service "${key}" exists`) {
      this.history.push({ ...swap, outcome: 'conflict', end: this.clock++ })
      await this.read(node, key)
    } else if (error !== 'ECONNREFUSED') {
      this.history.push({ ...swap, outcome: 'unknown' })
      if (![0, 409, 503].includes(status)) this.cluster.failures.push(`${status} ${error}`)
    }
    return status === 200
  }

  private async read(node: ServerNode, key: string): Promise<void> {
    const read = { type: 'read', key, start: this.clock++, node: node.name } as const
    const value = (await node.api(`services?id=${key}`)).services?.[0]?.target
    if (value !== undefined) this.history.push({ ...read, value, end: this.clock++ })
  }
}

async function readTargets(node: ServerNode): Promise<Map<string, string>> {
  return new Map((await node.exportRecords('service')).map(({ key, value }) => [key, value.target]))
}
