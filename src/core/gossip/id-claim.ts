import type { Message } from './codec.ts'
import { ADDRESS_KEY } from './entry.ts'

/**
 * How many gossip intervals to wait before claiming the ID when the only responses come from nodes
 * that are also starting.
 */
const STARTUP_WAIT_INTERVALS = 3

export interface IdClaimConfig {
  /** The gossip address of this node. */
  readonly address: string
  readonly intervalMs: number
  readonly unreachableAfterMaxMs: number
}

/**
 * Decides when a starting node may claim its ID. Until then the node does not advertise itself,
 * because another process may hold the ID. Peers would assume that the holder had restarted, and
 * would drop its endpoints.
 *
 *     a member knows of no live process with the ID       ──▶ claim immediately
 *     a member reports a live process at another address  ──▶ wait until no member does
 *     only other starting nodes answer                    ──▶ claim after three intervals
 *     no node answers, and bootstrap() is called          ──▶ claim immediately
 */
export class IdClaim {
  private readonly id: string
  private readonly config: IdClaimConfig
  private mayBootstrap = false
  private isIdFree = false
  private firstAnswerAtMs: number | undefined
  private holder: { readonly address: string; readonly reportedAtMs: number } | undefined

  constructor(id: string, config: IdClaimConfig) {
    this.id = id
    this.config = config
  }

  bootstrap(): void {
    this.mayBootstrap = true
  }

  /**
   * Checks a received message for another process that uses this node's ID. Only a TCP sync
   * response has the full digest needed to prove that the ID is free.
   */
  handleMessage(message: Message, nowMs: number): void {
    const address = this.findHolder(message)
    if (address !== undefined) {
      this.holder = { address, reportedAtMs: nowMs }
      this.isIdFree = false
    } else if (message.kind === 'sync-answer') this.recordNoHolder(message, nowMs)
  }

  /**
   * Returns the address of the process that holds the ID, if a member reported one recently.
   * Returns '' if the report did not include the address.
   */
  getHolder(nowMs: number): string | undefined {
    const { holder, config } = this
    const isReportRecent =
      holder !== undefined && nowMs - holder.reportedAtMs <= config.unreachableAfterMaxMs
    return isReportRecent ? holder.address : undefined
  }

  canClaim(nowMs: number): boolean {
    if (this.getHolder(nowMs) !== undefined) return false
    if (this.isIdFree || this.mayBootstrap) return true
    const { firstAnswerAtMs, config } = this
    if (firstAnswerAtMs === undefined) return false
    return nowMs - firstAnswerAtMs >= STARTUP_WAIT_INTERVALS * config.intervalMs
  }

  private recordNoHolder({ digestEntries }: Message, nowMs: number): void {
    const otherEntries = digestEntries.filter(({ id }) => id !== this.id)
    // An answer that lists no other node is this node's own answer, looped back by NAT.
    if (otherEntries.length === 0) return
    this.firstAnswerAtMs ??= nowMs
    if (!otherEntries.some(({ heartbeat }) => heartbeat > 0)) return
    this.holder = undefined
    this.isIdFree = true
  }

  private findHolder({ digestEntries, nodeDeltas }: Message): string | undefined {
    const nodeDelta = nodeDeltas.find(({ digestEntry }) => digestEntry.id === this.id)
    const entries =
      nodeDelta === undefined ? digestEntries : [nodeDelta.digestEntry, ...digestEntries]
    const isReportedAlive = entries.some(({ id, liveness, heartbeat }) => {
      return id === this.id && liveness === 'alive' && heartbeat > 0
    })
    if (!isReportedAlive) return undefined
    const address = nodeDelta?.delta.entries.find(({ key }) => key === ADDRESS_KEY)?.value ?? ''
    // A previous process at our own address must have exited, because we now hold its port.
    return address === this.config.address ? undefined : address
  }
}
