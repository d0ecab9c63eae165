import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { ListenerSearches } from '#io/mux/resume/listener-searches.ts'
import type { ResumeOffer } from '#io/mux/resume/path-request.ts'
import { ResumableStreams, type ResumableStreamsOptions } from '#io/mux/resume/resumable-streams.ts'
import { Resumer } from '#io/mux/resume/resumer.ts'
import type { LocalReply } from '#io/net/http/local-reply.ts'
import type { AbortReason } from '#core/resume/abort-reason.ts'
import { ResumableStream } from '#core/resume/resumable-stream.ts'
import type { AccessCheck } from '../../ingress/access/access-check.ts'
import type { BandwidthLimiter } from '../../base/upstreams/bandwidth-limiter.ts'
import type { EndpointRegistry } from '../../base/upstreams/registry.ts'
import type { UpstreamSearch } from '../../base/upstreams/upstream.ts'
import { AbortRetries } from './abort-retries.ts'
import { buildBindings, hashClient } from './resume-binding.ts'
import type { Router } from './router.ts'

export interface ResumptionOptions extends ResumableStreamsOptions {
  /** 0 turns resumption off. */
  readonly timeoutMs: number
  readonly router: Pick<Router, 'findPath' | 'isServed'>
  readonly table: ClusterTable
  readonly registry: Pick<EndpointRegistry, 'watch'>
  readonly metrics: Metrics
}

export interface ResumableRoute extends Pick<UpstreamSearch, 'routeKey' | 'clientIp'> {
  readonly rate: BandwidthLimiter | undefined
}

/**
 * The entry node's part in resumable connections (src/core/resume/README.md). It offers resumption
 * to agents, and is the client end for clients without Piko. ClientResumes serves `piko forward`.
 */
export class Resumption {
  /** The connections whose client end is this process. */
  readonly streams: ResumableStreams
  readonly searches = new ListenerSearches()
  readonly abortRetries: AbortRetries
  readonly resumes: Counter
  readonly timeoutMs: number
  readonly router: ResumptionOptions['router']
  private readonly table: ClusterTable

  constructor(options: ResumptionOptions) {
    this.timeoutMs = options.timeoutMs
    this.router = options.router
    this.table = options.table
    this.streams = new ResumableStreams(options)
    this.resumes = options.metrics.counter(
      'piko_proxy_connection_resumes_total',
      'Number of times a connection resumed on a new path through this node.',
    )
    this.abortRetries = new AbortRetries(this)
    const endpointChanged = (routeKey: RouteKey, isServed: boolean): void => {
      this.abortRetries.onTunnelsChanged(routeKey)
      if (isServed) this.searches.wake(routeKey)
    }
    options.table.watch({ endpointChanged })
    options.registry.watch((routeKey, count) => endpointChanged(routeKey, count > 0))
  }

  /** Returns the offer for a connection whose client end will be this node. */
  buildOffer(clientIp: string): ResumeOffer | undefined {
    const { timeoutMs } = this
    return timeoutMs === 0 ? undefined : { binding: '', client: hashClient(clientIp), timeoutMs }
  }

  /** Returns the offer for a client that resumes by itself, and must then be the same caller. */
  buildBoundOffer(check: AccessCheck): ResumeOffer | undefined {
    const { timeoutMs } = this
    if (timeoutMs === 0) return undefined
    const { request, destination } = buildBindings(check)
    const binding = destination ?? request
    return { binding, client: hashClient(check.clientAddress, check.request), timeoutMs }
  }

  /** Creates the client end of a connection. It stays in OpenConnections while it is detached. */
  createClientEnd({ routeKey, clientIp, rate }: ResumableRoute): ResumableStream {
    const stream = new ResumableStream('client', this.streams)
    const network = this.findNetwork(routeKey)
    stream.client = clientIp
    stream.events = new Resumer(stream, {
      searches: this.searches,
      endpoint: network,
      timeoutMsMax: this.timeoutMs,
      openPath: async (attempt, signal) => {
        const race = { request: { ...attempt, binding: '' }, clientIp, rate, signal }
        const result = await this.router.findPath(network, race)
        return 'refused' in result ? result : result.stream
      },
      onResumed: () => this.resumes.inc(),
      onAbortSent: ({ address, secret }, resetCode) =>
        this.abortRetries.add({
          endpoint: network,
          address,
          secret,
          binding: '',
          clientIp,
          resetCode,
        }),
    })
    return stream
  }

  /**
   * Returns the endpoint whose tunnels carry this endpoint's connections. A network service's agent
   * can be reached there even after the service is deleted.
   */
  findNetwork(routeKey: RouteKey): RouteKey {
    return this.table.networkByService.get(routeKey) ?? routeKey
  }
}

/** Returns what to tell the ends of an open connection that a node closes with `reply`. */
export function toAbortReason({ abortReason, status }: LocalReply): AbortReason {
  return abortReason ?? (status === 401 ? 'credentials-invalid' : 'client-denied')
}
