import type { Logger } from '#io/log/logger.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Family } from '#io/metrics/family.ts'
import type { Metrics } from '#io/metrics/metrics.ts'

/**
 * The values of the `limit` metric label. Each is the path of the limit's setting, or a short name
 * if the limit is not configurable.
 */
export const LIMITS = [
  'proxy.limits.max_connections',
  'proxy.limits.max_connections_per_address',
  'proxy.limits.flood_ban',
  'proxy.http.max_header_bytes',
  'proxy.http.max_headers',
  'proxy.http.read_header_timeout',
  'proxy.http.read_timeout',
  'proxy.http.min_body_rate',
  'proxy.http.write_timeout',
  'upstream.limits.max_connections',
  'upstream.limits.max_connections_per_address',
  'upstream.limits.max_tunnels',
  'upstream.limits.max_tunnels_per_address',
  'upstream.limits.flood_ban',
  'upstream.limits.handshake_timeout',
  'upstream.limits.max_message_bytes',
  'upstream.limits.max_streams_per_tunnel',
  'upstream.limits.max_buffered_bytes',
  'admin.limits.max_connections',
  'admin.limits.max_connections_per_address',
  'admin.limits.flood_ban',
  'cluster.gossip.max_connections',
  'cluster.gossip.max_stranger_packets',
  'limits.max_buffered_bytes',
  'memory',
  'agent_memory',
  'overload',
  'agent_overload',
  'open_files',
  'flood',
  'bad_tokens',
  'unsent_bytes',
  'dials',
  'downloads',
  'requests_per_address',
  'costly_heads',
  'resumes',
  'dns_queries',
  'dns_connections',
] as const

export type Limit = (typeof LIMITS)[number]

/** Called when a limit is exceeded, with the total count since startup and the latest client IP. */
export type LimitExceededCallback = (
  limit: Limit,
  details: { readonly total: number; readonly client_ip?: string },
) => void

/** The minimum interval between log lines for one limit, so that an attack cannot fill the disk. */
const LOG_INTERVAL_MS = 10_000

/** Counts rejections and disconnects caused by limits, and logs them at a limited rate. */
export class ExceededLimits {
  private readonly counters: Family<Counter>
  private readonly logger: Logger
  private readonly onLimitExceeded: LimitExceededCallback
  private readonly lastLoggedAtMs = new Map<Limit, number>()

  /**
   * `onLimitExceeded` is rate limited together with the log: it is called whenever a warning is
   * logged.
   */
  constructor(metrics: Metrics, logger: Logger, onLimitExceeded: LimitExceededCallback = () => {}) {
    this.logger = logger
    this.onLimitExceeded = onLimitExceeded
    this.counters = metrics.counterFamily(
      'piko_limits_exceeded_total',
      'Rejections and disconnects caused by exceeding a limit. The `limit` label names the ' +
        'setting that configures the limit.',
      ['limit'],
    )
    // Initialize every counter to 0, so that alerts on an increase see the first event.
    for (const limit of LIMITS) this.counters.withLabels(limit)
  }

  /** Returns how often each limit was exceeded, omitting zero counts. */
  totals(): { limit: string; total: number }[] {
    return Array.from(this.counters.entries(), ({ labels, member }) => ({
      limit: labels['limit'] as string,
      total: member.value,
    })).filter(({ total }) => total > 0)
  }

  /**
   * Records that a limit was exceeded. `peer` is the address to log, which may be spoofed for UDP.
   */
  record(limit: Limit, peer = '', logFields?: Readonly<Record<string, unknown>>): void {
    const counter = this.counters.withLabels(limit)
    counter.inc()
    const nowMs = performance.now()
    if (nowMs - (this.lastLoggedAtMs.get(limit) ?? -Infinity) < LOG_INTERVAL_MS) return
    this.lastLoggedAtMs.set(limit, nowMs)
    this.logger.warn('limit exceeded', {
      limit,
      total: counter.value,
      ...logFields,
      ...(peer !== '' && { 'client-ip': peer }),
    })
    this.onLimitExceeded(limit, { total: counter.value, ...(peer !== '' && { client_ip: peer }) })
  }
}
