import type { QuorumCluster } from './quorum-cluster.ts'
import { RacingDevices } from './racing-devices.ts'

/** The time within which every node must report a lost quorum. */
const REPORT_MS = 30_000
/** How long devices enroll between the steps of an upgrade. */
const UPGRADE_PAUSE_MS = 2_000

/** Ways to replace the nodes of a three-node cluster while devices enroll. */
export class Rollouts {
  readonly devices: RacingDevices
  private readonly cluster: QuorumCluster

  constructor(cluster: QuorumCluster) {
    this.cluster = cluster
    this.devices = new RacingDevices(cluster)
  }

  async replaceOneByOne(order: 'surge' | 'kill-first', times: number): Promise<void> {
    const { cluster } = this
    await this.start()
    for (let step = 0; step < times; step++) {
      const [oldest] = cluster.nodes
      if (order === 'surge') await cluster.add()
      await cluster.removeNode(oldest, 'SIGKILL')
      if (order === 'kill-first') await cluster.add()
      await this.expectEnrollment(`replaced ${oldest.name}`)
    }
    await this.crashOldest()
  }

  /**
   * Starts three new nodes, then stops the old ones together. Killing half of the voters looks like
   * a partition, so the new nodes may then report the lost quorum and wait for the operator.
   */
  async blueGreen(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const { cluster, devices } = this
    await this.start()
    const blue = [...cluster.nodes]
    await Promise.all(blue.map(async () => cluster.add()))
    await Promise.all(blue.map(async (node) => cluster.removeNode(node, signal)))
    if (signal === 'SIGKILL') {
      const elapsed = await cluster.waitUntil(
        'every node enrolls or reports the lost quorum',
        async () => (await this.isQuorumLossReported()) || devices.canEnrollAtEveryNode(),
        REPORT_MS,
      )
      if (await this.isQuorumLossReported()) {
        cluster.log(`every node reports the lost quorum after ${elapsed}; running forget-members`)
        await cluster.nodes[0].api('members/forget', {})
      }
    }
    await this.expectEnrollment(`stopped the old nodes with ${signal}`)
    await this.crashOldest()
  }

  /** Restarts the nodes in place: an upgrade from `oldProgram`, a rollback and another upgrade. */
  async upgrade(oldProgram: string, ids: 'fixed' | 'random'): Promise<void> {
    const { cluster } = this
    cluster.hasRandomIds = ids === 'random'
    await this.start(oldProgram)
    for (const program of [undefined, oldProgram, undefined]) {
      for (const node of cluster.nodes) {
        await node.stop('SIGTERM')
        node.spawn(program ?? cluster.options.program)
        await cluster.waitUntilReady(node)
        await this.expectEnrollment(`${program ? 'rolled back' : 'upgraded'} ${node.name}`)
        await cluster.ticker.after(UPGRADE_PAUSE_MS)
      }
    }
    await this.crashOldest()
  }

  private async start(program?: string): Promise<void> {
    while (this.cluster.nodes.length < 3) await this.cluster.add({ program })
    await this.expectEnrollment('started')
    this.devices.start()
  }

  /** Checks that the cluster regains its tolerance of one failure without an operator. */
  private async crashOldest(): Promise<void> {
    const { cluster } = this
    const [oldest] = cluster.nodes
    const elapsed = await cluster.waitForVoters()
    cluster.log(`only the running nodes vote after ${elapsed}`)
    await cluster.removeNode(oldest, 'SIGKILL')
    await this.expectEnrollment(`killed ${oldest.name}`)
  }

  private async expectEnrollment(step: string): Promise<void> {
    const { cluster, devices } = this
    const goal = `every node enrolls (${step})`
    const elapsed = await cluster.waitUntil(goal, async () => devices.canEnrollAtEveryNode())
    const { members = [] } = await cluster.nodes[0].api('members')
    const voters = members.map(({ id, present }) => (present ? id : `${id} (absent)`)).join(', ')
    cluster.log(`${step}; every node enrolls after ${elapsed}; voters: ${voters}`)
  }

  private async isQuorumLossReported(): Promise<boolean> {
    const { nodes } = this.cluster
    const { problems = [] } = await nodes[0].api('problems')
    return nodes.every(({ name }) =>
      problems.some(({ code, node_id: id }) => code === 'minority' && id === name),
    )
  }
}
