import type { AdminLogin } from '../admin/admin-login.ts'
import { openApiDocument } from '../admin/api/open-api.ts'
import { operation, type DescribedOperation, type BoundOperation } from '../admin/api/operation.ts'
import { table } from '../admin/api/schema.ts'
import { access } from '../features/access/access.ts'
import { acme } from '../features/acme/acme.ts'
import { usesAcme } from '../features/acme/settings.ts'
import { agentDirectory } from '../features/agents/directory/agent-directory.ts'
import { enrollment } from '../features/agents/enrollment/enrollment.ts'
import { backup } from '../features/backup/backup.ts'
import { blocks } from '../features/blocks/blocks.ts'
import { downloads } from '../features/downloads/downloads.ts'
import { eventFeed } from '../features/event-feed/event-feed.ts'
import {
  type EndpointLabels,
  type Feature,
  type FeatureParts,
  type NodeServices,
  type PrimaryServices,
  soleHook,
} from '../features/feature.ts'
import { captures } from '../features/inspector/endpoint-captures.ts'
import { requestFeed } from '../features/inspector/request-feed.ts'
import { limits } from '../features/limits/limits.ts'
import { login } from '../features/login/login.ts'
import { addresses } from '../features/nodes/addresses.ts'
import { cluster } from '../features/nodes/cluster-view.ts'
import { members } from '../features/nodes/member-operations.ts'
import { nodeActions } from '../features/nodes/node-actions.ts'
import { shownConfig } from '../features/nodes/shown-config.ts'
import { oauth } from '../features/oauth/oauth.ts'
import { endpointList } from '../features/presence/endpoint-view.ts'
import { tunnelList } from '../features/presence/tunnel-view.ts'
import { forwardAuth } from '../features/forward-auth/forward-auth.ts'
import { passwords } from '../features/passwords/passwords.ts'
import { ports } from '../features/ports/ports.ts'
import { problems } from '../features/problems/problems.ts'
import { revocations } from '../features/revocations/revocations.ts'
import { services } from '../features/services/services.ts'
import { shares } from '../features/shares/shares.ts'
import { tenantRecords } from '../features/tenants/tenant-records.ts'
import { traffic } from '../features/traffic/traffic-view.ts'
import { usage } from '../features/usage/usage.ts'
import { webhooks } from '../features/webhooks/webhooks.ts'
import type { ServerConfig } from '../settings.ts'
import type { Tunnel } from '../tunnels/tunnel.ts'
import { httpChallengeReply } from './http-challenge.ts'

/** All features of a node, in startup order. The API lists them in the same order. */
const FEATURES: readonly Feature[] = [
  // Must be first: it rejects requests until it has started, and other features may start slowly.
  backup,
  cluster,
  problems,
  addresses,
  nodeActions,
  members,
  endpointList,
  tunnelList,
  agentDirectory,
  traffic,
  usage,
  eventFeed,
  webhooks,
  requestFeed,
  captures,
  limits,
  shownConfig,
  access,
  blocks,
  services,
  ports,
  shares,
  tenantRecords,
  revocations,
  enrollment,
  downloads,
  login,
  passwords,
  forwardAuth,
  oauth,
  acme,
]

const RESTORE_MS = 5_000

const getOpenApi = operation({
  id: 'getOpenApi',
  method: 'GET',
  path: '/openapi.json',
  scope: 'read',
  summary: 'Get this OpenAPI document.',
  response: table('An OpenAPI 3.1 document.', { json: {} }),
  respond: () => openApiDocument(OPERATIONS),
})

/**
 * All API operations. Routing, input validation, `docs/reference/openapi.json` and the table in
 * `docs/reference/api.md` are derived from this list.
 */
export const OPERATIONS: readonly DescribedOperation[] = [
  ...FEATURES.flatMap(({ operations }) => operations),
  getOpenApi,
]

/**
 * Manages all features of a process. Each lifecycle method calls the matching hook (see
 * FeatureParts) on every feature.
 */
export class Features {
  readonly operations: readonly BoundOperation[]
  readonly adminLogin: AdminLogin | undefined
  readonly endpointLabels: EndpointLabels | undefined
  private readonly all: readonly FeatureParts[]

  /** Builds the features and registers their hooks. `primary` is undefined in a worker. */
  constructor(node: NodeServices, primary: PrimaryServices | undefined) {
    const built = FEATURES.flatMap(({ build }) => build(node, primary) ?? [])
    this.operations = [...built.flatMap(({ operations }) => operations), getOpenApi.bind(node)]
    this.all = built.map(({ parts }) => parts)
    for (const feature of this.all) {
      const { handlers = [], recordHandlers = [], filterFor, watcher, certificates } = feature
      node.relays.calls.handle(...handlers)
      node.records.declare(...(feature.recordKinds ?? []))
      node.records.handle(...recordHandlers)
      if (filterFor !== undefined) node.policies.add(filterFor)
      const { accessMethod, ownHost } = feature
      if (accessMethod !== undefined) node.accessRules.methods.set(accessMethod.name, accessMethod)
      if (ownHost !== undefined) node.ownHosts.push(ownHost)
      if (watcher !== undefined) node.telemetry.watch(watcher)
      if (certificates !== undefined) node.tls.add(certificates)
    }
    const challenges = soleHook(this.all, 'challenges')
    node.tls.challenges = challenges
    // Handle ACME challenges first, because hosts served by features also need certificates.
    if (challenges !== undefined && usesAcme(node.config)) {
      node.ownHosts.unshift(({ request }) => httpChallengeReply(request, challenges))
    }
    node.upstream.downloads = soleHook(this.all, 'downloads')
    node.upstream.enrollment = soleHook(this.all, 'enrollment')
    node.authentication.upstream.verifyEnrolled = soleHook(this.all, 'enrollment')?.verify
    this.adminLogin = soleHook(this.all, 'adminLogin')
    this.endpointLabels = soleHook(this.all, 'endpointLabels')
  }

  tunnelOpened(tenantId: string, endpointId: string, tunnel: Tunnel): () => void {
    const ends = this.all.flatMap(
      (feature) => feature.tunnelOpened?.(tenantId, endpointId, tunnel) ?? [],
    )
    return () => ends.forEach((end) => end())
  }

  async load(): Promise<void> {
    for (const feature of this.all) await feature.load?.()
  }

  /** Waits up to RESTORE_TIMEOUT_MS. Slower restores continue while the node serves traffic. */
  async restore(): Promise<void> {
    let timer: NodeJS.Timeout | undefined
    const late = new Promise((resolve) => (timer = setTimeout(resolve, RESTORE_MS)))
    await Promise.race([late, Promise.all(this.all.map(async (feature) => feature.restore?.()))])
    clearTimeout(timer)
  }

  async start(): Promise<void> {
    for (const feature of this.all) await feature.start?.()
  }

  reload(config: ServerConfig): void {
    for (const feature of this.all) feature.reload?.(config)
  }

  async leave(): Promise<void> {
    await Promise.all(this.all.map(async (feature) => feature.leave?.()))
  }

  async flush(): Promise<void> {
    await Promise.all(this.all.map(async (feature) => feature.flush?.()))
  }

  close(): void {
    for (const feature of this.all) feature.close?.()
  }
}
