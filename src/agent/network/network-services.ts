import {
  QUERY_RESPONSE_BYTES_MAX,
  toAsciiJson,
  DEFINITION_TTL_MS,
  parseNetworkQuery,
  QUERY_BYTES_MAX,
  type ServiceDefinition,
} from '#core/protocol/network-header.ts'
import { sanitizeReason, type ServiceFailure } from '#core/protocol/service-failure.ts'
import type { AccessLog } from '#io/log/access-log.ts'
import { ShortMessageReader } from '#io/mux/short-message.ts'
import { SlotSet } from '#io/net/loop/slot-set.ts'
import {
  type TrackedConnection,
  AbandonedConnectionReaper,
} from '#io/net/socket/abandoned-connections.ts'
import { headerValue } from '#core/http/headers.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import { logExchange, summarizeExchange } from '../service/exchange-log.ts'
import { isInvalidHost } from '../service/header-rejection-detector.ts'
import { HEAD_BYTES_MAX, ServiceExchange } from '../service/service-exchange.ts'
import type { NetworkGate } from './network-gate.ts'
import { NetworkService, type NetworkServiceOptions } from './network-service.ts'

export interface NetworkServicesOptions {
  readonly gate: Pick<NetworkGate, 'settings' | 'allowlist'>
  readonly accessLog: AccessLog
  readonly getServiceOptions: (definition: ServiceDefinition) => NetworkServiceOptions
  /** Called when a request does not get a complete response from its target. */
  readonly onFailure: (service: NetworkService, failure: ServiceFailure, stream: Stream) => void
  /** Called once for a service that answers 400 to a Host header that is not a valid host name. */
  readonly onInvalidHost: (service: NetworkService, stream: Stream) => void
  /** Called when a request has to wait for memory for its response. */
  readonly onLowMemory: () => void
  /** Called when a request finishes. */
  readonly onClosed: () => void
}

/**
 * Maximum number of cached service definitions. This is four times a network's service limit,
 * because editing a service leaves its old definition in the cache.
 */
const SERVICE_DEFINITIONS_MAX = 4_000

/** Network requests are not traced, because nodes send no spans for them. */
const NO_TRACER = { begin: () => undefined }

/**
 * The network services that nodes have defined for a listener, and their in-flight HTTP requests.
 */
export class NetworkServices {
  private readonly options: NetworkServicesOptions
  private readonly services = new Map<string, NetworkService>()
  private readonly exchanges = new SlotSet<ServiceExchange>()
  private readonly upgradedConnections = new AbandonedConnectionReaper<TrackedConnection>()

  constructor(options: NetworkServicesOptions) {
    this.options = options
  }

  /** Number of requests in flight. */
  get exchangeCount(): number {
    return this.exchanges.size
  }

  /**
   * Looks up a service by key, adding it if needed. Returns undefined if the key is unknown and no
   * definition is given.
   */
  find(key: string, definition: ServiceDefinition | undefined): NetworkService | undefined {
    const service = this.services.get(key) ?? (definition && this.add(definition))
    if (service !== undefined) service.lastUsedMs = performance.now()
    return service
  }

  /**
   * Closes a service's pooled connections. The definition stays cached, because other nodes may
   * still use it.
   */
  release(key: string): void {
    this.services.get(key)?.release()
  }

  releaseAll(): void {
    for (const service of this.services.values()) service.release()
  }

  onAllowlistChange(): void {
    for (const service of this.services.values()) service.resetState()
  }

  /** Forwards the stream's request to the service's target. */
  forwardRequest(
    stream: Stream,
    service: NetworkService,
    supportsHalfClose: boolean,
  ): StreamHandler | undefined {
    const pool = service.getPool()
    if (typeof pool === 'string') {
      const reason = sanitizeReason(pool)
      stream.decline(reason)
      this.options.onFailure(service, { cause: 'service_unreachable', reason }, stream)
      return undefined
    }
    const startedMs = performance.now()
    const exchange = new ServiceExchange(stream, {
      pool,
      http2: undefined,
      supportsHalfClose,
      basePath: '',
      // No timeout here: the node enforces `proxy.timeout` on the response.
      timeoutMs: 0,
      headBytesMax: HEAD_BYTES_MAX,
      failureReasons: service.failureReasons,
      rewrite: service.rewrite,
      tracer: NO_TRACER,
      connections: this.upgradedConnections,
      onFailure: (failure) => {
        if (failure.cause === 'service_unreachable') service.recordResult(failure.reason)
        this.options.onFailure(service, failure, stream)
      },
      onLowMemory: this.options.onLowMemory,
      forbidden: (reason) => service.recordResult(reason),
      onClosed: (closedExchange) => {
        this.exchanges.remove(closedExchange)
        if (closedExchange.response.status !== 0 && closedExchange.reason === undefined)
          this.onResponse(service, closedExchange, stream)
        const summary = summarizeExchange(closedExchange, performance.now() - startedMs)
        logExchange(this.options.accessLog, closedExchange, summary, service)
        this.options.onClosed()
      },
    })
    this.exchanges.add(exchange)
    return exchange
  }

  /** Reads a node's status query from the stream and answers it. */
  handleQuery(stream: Stream): StreamHandler {
    const message = new ShortMessageReader(stream, QUERY_BYTES_MAX, (text) => {
      void this.answerQuery(stream, text ?? '')
    })
    stream.attach(message)
    return message
  }

  /** Ends late uploads, and starts closing upgraded connections whose client has disconnected. */
  prepareShutdown(): void {
    this.upgradedConnections.start()
  }

  close(): void {
    this.upgradedConnections.stop()
    for (const exchange of this.exchanges.toArray()) exchange.abort()
    for (const [key, service] of this.services) this.remove(key, service)
  }

  private onResponse(service: NetworkService, exchange: ServiceExchange, stream: Stream): void {
    service.recordResult('')
    if (exchange.response.status !== 400 || !service.mayReportInvalidHost) return
    if (!isInvalidHost(headerValue(exchange.request?.headers ?? [], 'host') ?? '')) return
    service.mayReportInvalidHost = false
    this.options.onInvalidHost(service, stream)
  }

  private async answerQuery(stream: Stream, text: string): Promise<void> {
    const query = parseNetworkQuery(text)
    if (query === undefined) return stream.reset('the status query is malformed')
    const causes = await Promise.all(
      query.services.map(async (definition) => {
        const service = this.find(definition.key, definition) as NetworkService
        return sanitizeReason(await service.getFailureCause())
      }),
    )
    const allow = this.options.gate.allowlist.entries
    const { withholdAllow } = this.options.gate.settings
    const fullAnswer =
      query.wantsList && !withholdAllow ? toAsciiJson({ allow, causes }) : undefined
    const fitsSizeLimit = fullAnswer !== undefined && fullAnswer.length <= QUERY_RESPONSE_BYTES_MAX
    stream.write(Buffer.from(fitsSizeLimit ? fullAnswer : toAsciiJson({ causes })))
    stream.end()
  }

  private add(definition: ServiceDefinition): NetworkService {
    const cutoffMs = performance.now() - DEFINITION_TTL_MS
    for (const [key, service] of this.services) {
      const isCacheFull = this.services.size >= SERVICE_DEFINITIONS_MAX
      if (isCacheFull || service.lastUsedMs < cutoffMs) this.remove(key, service)
    }
    const service = new NetworkService(definition, this.options.getServiceOptions(definition))
    this.services.set(definition.key, service)
    return service
  }

  private remove(key: string, service: NetworkService): void {
    this.services.delete(key)
    service.release()
    service.resetState()
  }
}
