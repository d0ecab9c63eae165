import { CoalescedWrites } from '#std/serial-queue.ts'
import { SimDisk } from '../records/sim-disk.ts'
import type { VoterNode } from './voter-node.ts'

/** A machine. Its disk, clock and network faults outlive its processes. */
export interface Host {
  /** The node ID of its next process. */
  id: string
  disk: VoterDisk
  skewMs: number
  /** The longest that a message to this host takes, unless it is delayed. */
  readonly latencyMs: number
  node?: VoterNode
  /** The hosts that its messages do not reach. */
  readonly blocked: Set<Host>
}

/** A `state_dir` with voter state. It can be slow, hung or full. */
export class VoterDisk extends SimDisk {
  latencyMs = { records: 5, votes: 5 }
  hungUntilMs = 0
  private voterState: string | undefined

  get hasAcceptedProposal(): boolean {
    return this.voterState !== undefined && 'accepted' in JSON.parse(this.voterState)
  }

  /** Like StateFile, it runs one write at a time, and serializes the content when that starts. */
  voterFile(pause: () => Promise<void>) {
    const writes = new CoalescedWrites()
    return {
      read: async () => this.voterState && JSON.parse(this.voterState),
      write: async (getContent: () => object) =>
        writes.run(async () => {
          const content = JSON.stringify(getContent())
          await this.write(pause, () => (this.voterState = content))
        }),
      createCorruptionError: (reason: string): never => {
        throw new Error(reason)
      },
    }
  }
}
