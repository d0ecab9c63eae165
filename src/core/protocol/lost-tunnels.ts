/** Identifies a tunnel in `x-piko-lost`. */
export interface LostTunnel {
  /** The tunnel's `x-piko-node`: a percent-encoded node ID. */
  readonly node: string
  /** The tunnel's `x-piko-tunnel-key`. */
  readonly key: string
}

/** The maximum number of tunnels in one `x-piko-lost` header. */
export const LOST_TUNNELS_MAX = 8

/** Parses `x-piko-tunnel-key`. Returns undefined if it is missing or malformed. */
export function parseTunnelKey(value: unknown): string | undefined {
  return typeof value === 'string' && /^[\da-f]{32}$/.test(value) ? value : undefined
}

export function serializeLostTunnels(tunnels: readonly LostTunnel[]): string {
  return tunnels.map(({ node, key }) => `${key}@${node}`).join(',')
}

/** Parses `x-piko-lost`. Skips malformed entries, and those over the limit. */
export function parseLostTunnels(header: unknown): LostTunnel[] {
  if (typeof header !== 'string') return []
  return header.split(',', LOST_TUNNELS_MAX).flatMap((entry) => {
    const [rawKey, node] = entry.trim().split('@')
    const key = parseTunnelKey(rawKey)
    return key === undefined || node === undefined ? [] : [{ node, key }]
  })
}
