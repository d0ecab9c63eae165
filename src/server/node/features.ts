import type { AdminLogin } from '../admin/admin-login.ts'
import { buildOpenApiDocument } from '../admin/api/open-api.ts'
import { operation, type DescribedOperation, type BoundOperation } from '../admin/api/operation.ts'
import { dictionary } from '../admin/api/schema.ts'
import { access } from '../features/access/access.ts'
import { acme } from '../features/acme/acme.ts'
import { usesAcme } from '../features/acme/settings.ts'
import { agentDirectory } from '../features/agents/directory/agent-directory.ts'
import { enrollment } from '../features/agents/enrollment/enrollment.ts'
import { backup } from '../features/backup/backup.ts'
import { blocks } from '../features/blocks/blocks.ts'
import { downloads } from '../features/releases/downloads/downloads.ts'
import { rollouts } from '../features/releases/rollouts/rollouts.ts'
import { eventFeed } from '../features/event-feed/event-feed.ts'
import {
  type EndpointLabels,
  type Feature,
  type FeatureComponents,
  type NodeServices,
  type PrimaryServices,
  getExclusiveHook,
} from '../features/feature.ts'
import { captures } from '../features/inspector/endpoint-captures.ts'
import { requestFeed } from '../features/inspector/request-feed.ts'
import { keyList } from '../features/keys/key-list.ts'
import { limits } from '../features/limits/limits.ts'
import { login } from '../features/login/login.ts'
import { addresses } from '../features/nodes/addresses.ts'
import { cluster } from '../features/nodes/cluster-view.ts'
import { members } from '../features/nodes/member-operations.ts'
import { nodeActions } from '../features/nodes/node-actions.ts'
import { effectiveConfig } from '../features/nodes/effective-config.ts'
import { oauth } from '../features/oauth/oauth.ts'
import { endpointList } from '../features/presence/endpoint-view.ts'
import { tunnelList } from '../features/presence/tunnel-view.ts'
import { forwardAuth } from '../features/forward-auth/forward-auth.ts'
import { passwords } from '../features/passwords/passwords.ts'
import { ports } from '../features/ports/ports.ts'
import { problems } from '../features/problems/problems.ts'
import { revocations } from '../features/revocations/revocations.ts'
import { services } from '../features/services/services.ts'
import { shares } from '../features/listener-weights/listener-weights.ts'
import { sharing } from '../features/sharing/sharing.ts'
import { tenantRecords } from '../features/tenants/tenant-records.ts'
import { tokenWarnings } from '../features/token-warnings/token-warnings.ts'
import { traffic } from '../features/traffic/traffic-view.ts'
import { usage } from '../features/usage/usage.ts'
import { webhooks } from '../features/webhooks/webhooks.ts'
import type { ServerConfig } from '../settings.ts'
import type { Tunnel } from '../tunnels/tunnel.ts'
import { httpChallengeReply } from './http-challenge.ts'

/** All features of a node, in startup order. The API lists them in the same order. */
const FEATURES: readonly Feature[] = [
  // Must be first: the backup feature rejects requests until it has started, so it must not wait
  // for slower features.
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
  // Must follow eventFeed, which has to see an event before it can tell whether it is durable.
  webhooks,
  requestFeed,
  captures,
  limits,
  effectiveConfig,
  access,
  blocks,
  services,
  ports,
  shares,
  sharing,
  tenantRecords,
  keyList,
  revocations,
  tokenWarnings,
  enrollment,
  downloads,
  rollouts,
  login,
  passwords,
  forwardAuth,
  oauth,
  acme,
]

const RESTORE_TIMEOUT_MS = 5_000

const getOpenApi = operation({
  id: 'getOpenApi',
  method: 'GET',
  path: '/openapi.json',
  scope: 'read',
  resource: 'any',
  summary: 'Get this OpenAPI document.',
  response: dictionary('An OpenAPI 3.1 document.', { json: {} }),
  respond: () => buildOpenApiDocument(OPERATIONS),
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
 * FeatureComponents) on every feature.
 */
export class Features {
  readonly operations: readonly BoundOperation[]
  readonly adminLogin: AdminLogin | undefined
  readonly endpointLabels: EndpointLabels | undefined
  readonly findEnrolledOwner: FeatureComponents['findEnrolledOwner']
  readonly isEventDurable: FeatureComponents['isEventDurable']
  readonly updateReports: FeatureComponents['updateReports']
  private readonly features: readonly FeatureComponents[]

  /** Builds the features and registers their hooks. `primary` is undefined in a worker. */
  constructor(node: NodeServices, primary: PrimaryServices | undefined) {
    const builtFeatures = FEATURES.flatMap(({ build }) => build(node, primary) ?? [])
    this.operations = [
      ...builtFeatures.flatMap(({ operations }) => operations),
      getOpenApi.bind(node),
    ]
    this.features = builtFeatures.map(({ featureComponents }) => featureComponents)
    for (const feature of this.features) {
      const {
        handlers = [],
        recordHandlers = [],
        filterFor: getEndpointFilter,
        watcher,
        certificates,
      } = feature
      node.relays.calls.registerHandlers(...handlers)
      node.records.registerKinds(...(feature.recordKinds ?? []))
      node.records.registerHandlers(...recordHandlers)
      if (getEndpointFilter !== undefined) node.policies.add(getEndpointFilter)
      const { accessMethod, internalHost } = feature
      if (accessMethod !== undefined) node.accessRules.methods.set(accessMethod.name, accessMethod)
      if (internalHost !== undefined) node.internalHosts.push(internalHost)
      if (watcher !== undefined) node.telemetry.watch(watcher)
      if (certificates !== undefined) node.tls.add(certificates)
    }
    const challenges = getExclusiveHook(this.features, 'challenges')
    node.tls.challenges = challenges
    // Answer ACME challenges before the other internal host handlers, because the hosts that
    // features serve also need certificates.
    if (challenges !== undefined && usesAcme(node.config)) {
      node.internalHosts.unshift(({ request }) => httpChallengeReply(request, challenges))
    }
    node.upstream.downloads = getExclusiveHook(this.features, 'downloads')
    node.upstream.queries = getExclusiveHook(this.features, 'queries')
    const enrollmentHook = getExclusiveHook(this.features, 'enrollment')
    node.upstream.enrollment = enrollmentHook
    node.authentication.upstreamGate.verifyEnrolledAgentToken = enrollmentHook?.verify
    node.authentication.listEnrollmentKeyIds = enrollmentHook?.listKeyIds
    this.adminLogin = getExclusiveHook(this.features, 'adminLogin')
    this.endpointLabels = getExclusiveHook(this.features, 'endpointLabels')
    this.findEnrolledOwner = getExclusiveHook(this.features, 'findEnrolledOwner')
    this.isEventDurable = getExclusiveHook(this.features, 'isEventDurable')
    this.updateReports = getExclusiveHook(this.features, 'updateReports')
  }

  tunnelOpened(tenantId: string, endpointId: string, tunnel: Tunnel): () => void {
    const closeCallbacks = this.features.flatMap(
      (feature) => feature.tunnelOpened?.(tenantId, endpointId, tunnel) ?? [],
    )
    return () => closeCallbacks.forEach((onClose) => onClose())
  }

  async load(): Promise<void> {
    for (const feature of this.features) await feature.load?.()
  }

  /**
   * Runs each feature's `restore` hook, waiting up to RESTORE_TIMEOUT_MS. Slower hooks continue in
   * the background while the node serves traffic.
   */
  async restore(): Promise<void> {
    let timer: NodeJS.Timeout | undefined
    const timeout = new Promise((resolve) => (timer = setTimeout(resolve, RESTORE_TIMEOUT_MS)))
    await Promise.race([
      timeout,
      Promise.all(this.features.map(async (feature) => feature.restore?.())),
    ])
    clearTimeout(timer)
  }

  async start(): Promise<void> {
    for (const feature of this.features) await feature.start?.()
  }

  reload(config: ServerConfig): void {
    for (const feature of this.features) feature.reload?.(config)
  }

  async beginShutdown(): Promise<void> {
    await Promise.all(this.features.map(async (feature) => feature.beginShutdown?.()))
  }

  async flush(): Promise<void> {
    await Promise.all(this.features.map(async (feature) => feature.flush?.()))
  }

  close(): void {
    for (const feature of this.features) feature.close?.()
  }
}
