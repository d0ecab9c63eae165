import type { UpstreamError } from './upstream-errors.ts'

export interface TunnelLimitsOptions {
  /** The maximum number of concurrent tunnels on the node. 0 disables the limit. */
  readonly maxTunnels: number
  /** The maximum number of concurrent tunnels from one address. 0 disables the limit. */
  readonly maxTunnelsPerAddress: number
  /** Whether the address is exempt from the per-address limit. */
  readonly isExempt: (address: string) => boolean
  readonly onLimitExceeded: (
    limit: 'max_tunnels' | 'max_tunnels_per_address',
    address: string,
  ) => void
}

/**
 * The errors for exceeded tunnel limits. They use 503 and 429 because listeners of every version
 * retry on those statuses.
 */
const NODE_FULL_ERROR: UpstreamError = { status: 503, error: 'too many tunnels on this node' }
const ADDRESS_FULL_ERROR: UpstreamError = {
  status: 429,
  error: 'too many tunnels from this address',
}

/** Limits a node's tunnels, in total and per address. */
export class TunnelLimits {
  private readonly options: TunnelLimitsOptions
  private readonly countByAddress = new Map<string, number>()
  private count = 0

  constructor(options: TunnelLimitsOptions) {
    this.options = options
  }

  /** Returns the error to send if a new tunnel from this address would exceed a limit. */
  checkLimits(address: string): UpstreamError | undefined {
    const { maxTunnels, maxTunnelsPerAddress, onLimitExceeded } = this.options
    if (maxTunnels > 0 && this.count >= maxTunnels) {
      onLimitExceeded('max_tunnels', address)
      return NODE_FULL_ERROR
    }
    const addressCount = this.countByAddress.get(address) ?? 0
    if (maxTunnelsPerAddress === 0 || addressCount < maxTunnelsPerAddress) return undefined
    if (this.options.isExempt(address)) return undefined
    onLimitExceeded('max_tunnels_per_address', address)
    return ADDRESS_FULL_ERROR
  }

  /** Counts a new tunnel. Returns a function that must be called once when it closes. */
  opened(address: string): () => void {
    this.count += 1
    this.countByAddress.set(address, (this.countByAddress.get(address) ?? 0) + 1)
    return () => this.closed(address)
  }

  private closed(address: string): void {
    this.count -= 1
    const addressCount = (this.countByAddress.get(address) ?? 0) - 1
    if (addressCount > 0) this.countByAddress.set(address, addressCount)
    else this.countByAddress.delete(address)
  }
}
