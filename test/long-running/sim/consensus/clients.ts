import { errorCode } from '#std/errors.ts'
import type { Operation } from '../../linearizability/porcupine.ts'
import type { Cluster } from './cluster.ts'
import { REGISTER, type VoterNode } from './voter-node.ts'

/** Runs client operations and records their history. A counter gives them their real-time order. */
export class Clients {
  readonly history = new Set<Operation>()
  private readonly cluster: Cluster
  private clock = 0

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  /** Resolves with undefined if the read fails. */
  async read(node: VoterNode, key: string) {
    const start = ++this.clock
    const result = await node.records.beginCompareAndSet(REGISTER, key).catch(() => undefined)
    if (result === undefined) {
      this.cluster.sim.note('read failed')
      return undefined
    }
    const value = result.value?.text ?? null
    this.history.add({ type: 'read', key, value, start, end: ++this.clock })
    this.cluster.log?.(`client at ${node.id}: read ${key} = ${value} [${start}, ${this.clock}]`)
    return { value, swap: result.swap }
  }

  /** Replaces the value that it has read with a unique one. */
  async readAndSwap(node: VoterNode, key: string): Promise<void> {
    const { sim, log } = this.cluster
    const read = await this.read(node, key)
    if (read === undefined) return
    await node.timers.wait(sim.pick([0, 20, 20, 500]) * sim.random())
    const start = ++this.clock
    const [expected, value] = [read.value, `v${start}`]
    // The outcome stays unknown if the node crashes.
    const swap: Operation = { type: 'swap', key, expected, value, start, outcome: 'unknown' }
    this.history.add(swap)
    const outcome = await read
      .swap({ value: { text: value }, step: sim.pick([1, undefined]) })
      .then(
        (result) => (result === undefined ? 'conflict' : 'ok'),
        (error) => (errorCode(error) === 'minority' ? 'refused' : 'unknown'),
      )
    const end = ++this.clock
    log?.(`client at ${node.id}: swap ${key} ${expected} to ${value} ${outcome} [${start}, ${end}]`)
    Object.assign(swap, { outcome, end })
    if (outcome !== 'refused') return
    // If a refused swap took effect after all, a read returns a value that nobody has written.
    this.history.delete(swap)
    sim.note('swap refused')
  }
}
