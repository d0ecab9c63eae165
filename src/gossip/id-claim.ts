import type { Message } from './codec.ts'
import { ADDRESS_KEY } from './entry.ts'

/** How many intervals to wait for a cluster member if only other starting nodes have answered. */
const STARTERS_INTERVALS = 3

export interface IdClaimConfig {
  /** The gossip address of this node. */
  readonly address: string
  readonly intervalMs: number
  readonly unreachableAfterMaxMs: number
}

/**
 * Decides when a starting node may claim its ID. Until then the node does not advertise itself,
 * because peers would mistake it for a restart of the process that holds the ID and drop that
 * process's endpoints.
 *
 *     a member knows of no live process with the ID       ──▶ claim immediately
 *     a member reports a live process at another address  ──▶ wait until no member does
 *     only other starting nodes answer                    ──▶ claim after three intervals
 *     no node answers, and the host calls bootstrap       ──▶ claim immediately
 */
export class IdClaim {
  private readonly id: string
  private readonly config: IdClaimConfig
  private mayBeginAlone = false
  private isFree = false
  private startersHeardAt: number | undefined
  private holder: { readonly address: string; readonly heardAt: number } | undefined

  constructor(id: string, config: IdClaimConfig) {
    this.id = id
    this.config = config
  }

  beginAlone(): void {
    this.mayBeginAlone = true
  }

  /**
   * Updates the claim from a received message. Only a sync answer is complete enough to prove that
   * the ID is free.
   */
  heard(message: Message, nowMs: number): void {
    const address = this.holderIn(message)
    if (address !== undefined) {
      this.holder = { address, heardAt: nowMs }
      this.isFree = false
    } else if (message.kind === 'sync-answer') this.noteFree(message, nowMs)
  }

  /**
   * Returns the address of the process that holds the ID, if a member reported one recently.
   * Returns '' if the report did not include the address.
   */
  holderAt(nowMs: number): string | undefined {
    const { holder, config } = this
    const isRecent = holder !== undefined && nowMs - holder.heardAt <= config.unreachableAfterMaxMs
    return isRecent ? holder.address : undefined
  }

  isDue(nowMs: number): boolean {
    if (this.holderAt(nowMs) !== undefined) return false
    if (this.isFree || this.mayBeginAlone) return true
    const { startersHeardAt, config } = this
    if (startersHeardAt === undefined) return false
    return nowMs - startersHeardAt >= STARTERS_INTERVALS * config.intervalMs
  }

  private noteFree({ digestEntries }: Message, nowMs: number): void {
    const others = digestEntries.filter(({ id }) => id !== this.id)
    // An answer that lists no other node is this node's own answer, looped back by NAT.
    if (others.length === 0) return
    this.startersHeardAt ??= nowMs
    if (!others.some(({ heartbeat }) => heartbeat > 0)) return
    this.holder = undefined
    this.isFree = true
  }

  private holderIn({ digestEntries, nodeDeltas }: Message): string | undefined {
    const nodeDelta = nodeDeltas.find(({ digestEntry }) => digestEntry.id === this.id)
    const all = nodeDelta === undefined ? digestEntries : [nodeDelta.digestEntry, ...digestEntries]
    const isVouched = all.some(({ id, liveness, heartbeat }) => {
      return id === this.id && liveness === 'alive' && heartbeat > 0
    })
    if (!isVouched) return undefined
    const address = nodeDelta?.delta.entries.find(({ key }) => key === ADDRESS_KEY)?.value ?? ''
    // A previous process at our own address must have exited, because we now hold its port.
    return address === this.config.address ? undefined : address
  }
}
