import { createHash } from 'node:crypto'
import type { AgentAnnouncement } from '#core/protocol/agent-announcement.ts'
import type { AgentFeature } from '#core/protocol/features.ts'
import {
  DEFINITION_RENEW_MS,
  encodeNetworkHeader,
  type ServiceDefinition,
} from '#core/protocol/network-header.ts'
import { encodeTargetHeader } from '#core/protocol/target-header.ts'
import { parseTarget } from '#core/protocol/target.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { HostPort } from '#std/host-port.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import { toRouteKey, splitRouteKey } from '../../base/tenants/route-key.ts'
import { NOOP_STREAM_HANDLER } from '../../base/upstreams/connection-pin.ts'
import type { EndpointRegistry } from '../../base/upstreams/registry.ts'
import type { LocalUpstream, StreamKind } from '../../base/upstreams/upstream.ts'
import type { NodeServices } from '../feature.ts'
import {
  getHostSetting,
  needsHttp,
  getProtocol,
  type Service,
  getNetworkId,
} from './service-record.ts'

/** This process's state for one version of a service. */
export interface ServiceEntry {
  readonly routeKey: RouteKey
  readonly network: RouteKey
  readonly definition: ServiceDefinition
  /**
   * If true, the service requires HTTP-level proxying, which only agents with the
   * `network-services` feature support.
   */
  readonly needsHttp: boolean
  /** The encoded stream headers (core/protocol/network-header.ts), built on first use. */
  headers?: Readonly<Record<'target' | 'connection' | 'defining' | 'request', Uint8Array>>
  /**
   * True once the service has been changed or deleted. A client that is pinned to one of the old
   * upstreams, as for NTLM authentication, can then no longer use that upstream.
   */
  isStale: boolean
  /** Maps each of the network's tunnels to the function that unregisters the service's upstream. */
  readonly upstreams: Map<LocalUpstream, () => void>
}

/**
 * Registers an upstream for each network service on every local tunnel of its network. A service
 * then behaves like an ordinary endpoint, so gossip, relays, request queueing and the endpoint list
 * need no special handling.
 *
 *     registry   site-a    [ tunnel ]
 *                acme-db   [ ServiceUpstream ─ "10.0.0.7:5432" ─▶ tunnel ]
 */
export class ServiceUpstreams {
  private readonly node: Pick<NodeServices, 'registry' | 'table'>
  private readonly entries = new Map<RouteKey, ServiceEntry>()
  private readonly entriesByNetwork = new Map<RouteKey, Set<ServiceEntry>>()

  constructor(node: Pick<NodeServices, 'registry' | 'table'>) {
    this.node = node
    node.registry.watch((network) => {
      for (const entry of this.entriesByNetwork.get(network) ?? []) this.syncUpstreams(entry)
    })
  }

  getEntry(routeKey: RouteKey): ServiceEntry | undefined {
    return this.entries.get(routeKey)
  }

  countServices(network: RouteKey): number {
    return this.entriesByNetwork.get(network)?.size ?? 0
  }

  /**
   * Adds, replaces or deletes a service. New upstreams are registered before the old ones are
   * removed, so a changed service is never offline.
   */
  set(routeKey: RouteKey, service: Service | undefined): void {
    const previousEntry = this.entries.get(routeKey)
    this.entries.delete(routeKey)
    this.node.table.networkByService.delete(routeKey)
    if (service !== undefined) this.add(routeKey, service)
    if (previousEntry === undefined) return
    const servicesInNetwork = this.entriesByNetwork.get(previousEntry.network)
    servicesInNetwork?.delete(previousEntry)
    if (servicesInNetwork?.size === 0) this.entriesByNetwork.delete(previousEntry.network)
    previousEntry.isStale = true
    for (const [tunnel, unregister] of previousEntry.upstreams) {
      unregister()
      if (!supportsHttp(tunnel) || previousEntry.headers === undefined) continue
      const releaseHeader = encodeNetworkHeader({
        kind: 'release',
        key: previousEntry.definition.key,
      })
      tunnel.open(NOOP_STREAM_HANDLER, 'message')?.write(releaseHeader)
    }
  }

  private add(routeKey: RouteKey, service: Service): void {
    const network = toRouteKey(splitRouteKey(routeKey).tenantId, getNetworkId(service))
    const entry: ServiceEntry = {
      routeKey,
      network,
      definition: toDefinition(routeKey, service),
      needsHttp: needsHttp(service),
      isStale: false,
      upstreams: new Map(),
    }
    this.entries.set(routeKey, entry)
    this.entriesByNetwork.set(network, (this.entriesByNetwork.get(network) ?? new Set()).add(entry))
    this.node.table.networkByService.set(routeKey, network)
    this.syncUpstreams(entry)
  }

  /**
   * Keeps a service's upstreams in sync with its network's tunnels. Only tunnels from network
   * agents are used, because an ordinary listener would forward the stream header to its service as
   * data.
   */
  private syncUpstreams(entry: ServiceEntry): void {
    const { registry } = this.node
    const { routeKey, network, upstreams } = entry
    const canServe = (tunnel: LocalUpstream): boolean =>
      tunnel.canDialTargets === true && (!entry.needsHttp || supportsHttp(tunnel))
    const tunnels = new Set(registry.getUpstreams(network).filter(canServe))
    for (const tunnel of tunnels) {
      if (upstreams.has(tunnel)) continue
      // Insert a placeholder first to prevent infinite recursion. `registry.add` calls its
      // watchers, which re-enter this method if services form a cycle.
      upstreams.set(tunnel, () => {})
      upstreams.set(tunnel, registry.add(routeKey, new ServiceUpstream(tunnel, entry, registry)))
    }
    for (const [tunnel, unregister] of upstreams) {
      if (tunnels.has(tunnel)) continue
      upstreams.delete(tunnel)
      unregister()
    }
  }
}

/**
 * Builds the service definition that is sent to agents. The key is deterministic, so requests from
 * all nodes share the agent's keep-alive connections.
 */
function toDefinition(routeKey: RouteKey, service: Service): ServiceDefinition {
  const { target, serverName, rootCas, insecureSkipVerify, sinceMs } = service
  const protocol = getProtocol(service)
  const connectionSettings = {
    target,
    protocol,
    host: getHostSetting(service),
    serverName,
    rootCas,
    insecureSkipVerify,
  }
  const hash = createHash('sha256').update(JSON.stringify([routeKey, connectionSettings, sinceMs]))
  const key = hash.digest('base64url').slice(0, DEFINITION_KEY_LENGTH)
  return { key, id: splitRouteKey(routeKey).endpointId, ...connectionSettings }
}

function encodeHeaders(definition: ServiceDefinition): NonNullable<ServiceEntry['headers']> {
  const { key, id } = definition
  const target = parseTarget(definition.target) as HostPort
  return {
    target: encodeTargetHeader({ target, caller: `service ${id}` }),
    connection: encodeNetworkHeader({ kind: 'connection', key, definition }),
    defining: encodeNetworkHeader({ kind: 'request', key, definition }),
    request: encodeNetworkHeader({ kind: 'request', key }),
  }
}

function supportsHttp({ announcement }: LocalUpstream): boolean {
  return announcement.features.has('network-services')
}

/** The length of a service definition's key: 22 base64url characters, or 132 bits. */
const DEFINITION_KEY_LENGTH = 22

/**
 * The agent features for an HTTP service. The agent pools connections to the target, and pins
 * connection-based authentication (such as NTLM) to the client's connection.
 */
const HTTP_FEATURES = new Set<AgentFeature>(['confirms-connections', 'connection-id'])
/**
 * The agent features for plain forwarding: the agent opens one connection per stream and does not
 * inspect the bytes.
 */
const PLAIN_FORWARDING_FEATURES = new Set<AgentFeature>([
  'confirms-connections',
  'connection-per-stream',
])
const TCP_FEATURES = new Set<AgentFeature>([...PLAIN_FORWARDING_FEATURES, 'tcp-only'])

/**
 * Adapts a network's tunnel to act as an upstream of one service. Each stream starts with a header
 * that identifies the service.
 */
class ServiceUpstream implements LocalUpstream {
  readonly confirms = true
  readonly announcement: AgentAnnouncement
  /**
   * A listener ID that is unique per service, so that ejecting an unreachable target does not eject
   * the agent's other services.
   */
  readonly listenerId: string
  readonly remoteAddress: string
  private readonly tunnel: LocalUpstream
  private readonly entry: ServiceEntry
  private readonly registry: EndpointRegistry
  /**
   * An in-flight request that carries the service definition. The first byte of its response
   * confirms that the agent has cached the definition.
   */
  private pendingDefinition: { readonly stream: Stream; readonly sentMs: number } | undefined
  private definitionExpiresAtMs = 0

  constructor(tunnel: LocalUpstream, entry: ServiceEntry, registry: EndpointRegistry) {
    const { id, protocol } = entry.definition
    const hash = createHash('sha256').update(tunnel.listenerId).update(id)
    this.listenerId = hash.digest('hex').slice(0, tunnel.listenerId.length)
    const httpFeatures = supportsHttp(tunnel) ? HTTP_FEATURES : PLAIN_FORWARDING_FEATURES
    const features = protocol === 'tcp' ? TCP_FEATURES : httpFeatures
    this.announcement = { ...tunnel.announcement, listenerId: this.listenerId, features }
    this.remoteAddress = tunnel.remoteAddress
    this.tunnel = tunnel
    this.entry = entry
    this.registry = registry
  }

  get canOpenStream(): boolean {
    return !this.entry.isStale && this.tunnel.canOpenStream
  }

  get hasDisconnected(): boolean {
    return this.tunnel.hasDisconnected === true
  }

  get servesHttp(): boolean {
    return this.entry.definition.protocol !== 'tcp'
  }

  get streamCount(): number {
    return this.tunnel.streamCount
  }

  get resumeAddress(): string | undefined {
    return this.tunnel.resumeAddress
  }

  open(
    handler: StreamHandler,
    kind?: StreamKind,
    pathRequest?: Uint8Array,
    caller?: string,
  ): Stream | undefined {
    if (this.entry.isStale) return undefined
    if (kind === 'resume') return this.tunnel.open(handler, kind, pathRequest)
    const watchingHandler: Required<Omit<StreamHandler, 'onEarlyEnd'>> = {
      opened: () => handler.opened?.(),
      confirmed: () => handler.confirmed?.(),
      onCredit: () => handler.onCredit?.(),
      onUnresponsive: (error) => handler.onUnresponsive?.(error),
      data: (bytes) => handler.data(bytes),
      end: () => handler.end(),
      drain: () => handler.drain(),
      reset: (error) => {
        if (error.code === 'declined') this.onDeclined()
        handler.reset(error)
      },
    }
    const stream = this.tunnel.open(watchingHandler, undefined, pathRequest, caller)
    stream?.write(this.selectHeader(stream, kind))
    return stream
  }

  onDeclined(): void {
    // The agent may have evicted the service definition from its cache, so resend it with the next
    // request.
    this.definitionExpiresAtMs = 0
    if (!this.entry.isStale) this.registry.onServiceUnreachable(this)
  }

  watchClose(onClosed: () => void): () => void {
    return this.tunnel.watchClose(onClosed)
  }

  private selectHeader(stream: Stream, kind: StreamKind | undefined): Uint8Array {
    const { entry, pendingDefinition } = this
    const headers = (entry.headers ??= encodeHeaders(entry.definition))
    if (!supportsHttp(this.tunnel)) return headers.target
    if (kind === 'connection' || entry.definition.protocol === 'tcp') return headers.connection
    if (pendingDefinition !== undefined && pendingDefinition.stream.receivedBytes > 0) {
      this.definitionExpiresAtMs = pendingDefinition.sentMs + DEFINITION_RENEW_MS
      this.pendingDefinition = undefined
    }
    const nowMs = performance.now()
    if (nowMs < this.definitionExpiresAtMs) return headers.request
    if (this.pendingDefinition?.stream.isClosed !== false)
      this.pendingDefinition = { stream, sentMs: nowMs }
    return headers.defining
  }
}
