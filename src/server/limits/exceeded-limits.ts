import type { Logger } from '../../log/logger.ts'
import type { Counter } from '../../metrics/counter.ts'
import type { Family } from '../../metrics/family.ts'
import type { Metrics } from '../../metrics/metrics.ts'

/** The limits that are counted, by their settings. Those without a setting have a short name. */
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
  'open_files',
  'flood',
  'bad_tokens',
  'unsent_bytes',
  'dials',
  'downloads',
  'requests_per_address',
  'costly_heads',
  'dns_queries',
  'dns_connections',
] as const

export type Limit = (typeof LIMITS)[number]

/** Hears that a limit was exceeded: how often since the start, and by which client last. */
export type LimitReport = (
  limit: Limit,
  about: { readonly total: number; readonly client_ip?: string },
) => void

/** Each limit is logged at most this often, so that an attack cannot fill the disk. */
const LOG_INTERVAL_MS = 10_000

/** Counts what was refused or ended because of a limit, and logs each limit now and then. */
export class ExceededLimits {
  private readonly counters: Family<Counter>
  private readonly logger: Logger
  private readonly report: LimitReport
  private readonly loggedMs = new Map<Limit, number>()

  /** `report` is called as often as the log gets a line. */
  constructor(metrics: Metrics, logger: Logger, report: LimitReport = () => {}) {
    this.logger = logger
    this.report = report
    this.counters = metrics.counterFamily(
      'piko_limits_exceeded_total',
      'What was refused or ended because it was beyond a limit; `limit` is its setting.',
      ['limit'],
    )
    // All counters exist from the start, so that an alert on growth sees the first event.
    for (const limit of LIMITS) this.counters.with(limit)
  }

  /** How often each limit was exceeded, without those that never were. */
  totals(): { limit: string; total: number }[] {
    return Array.from(this.counters.entries(), ({ labels, member }) => ({
      limit: labels['limit'] as string,
      total: member.value,
    })).filter(({ total }) => total > 0)
  }

  /** `peer` is the address that the log names; it may be forged in datagrams. */
  note(limit: Limit, peer = ''): void {
    const counter = this.counters.with(limit)
    counter.inc()
    const nowMs = performance.now()
    if (nowMs - (this.loggedMs.get(limit) ?? -Infinity) < LOG_INTERVAL_MS) return
    this.loggedMs.set(limit, nowMs)
    this.logger.warn('limit exceeded', {
      limit,
      total: counter.value,
      ...(peer !== '' && { 'client-ip': peer }),
    })
    this.report(limit, { total: counter.value, ...(peer !== '' && { client_ip: peer }) })
  }
}
