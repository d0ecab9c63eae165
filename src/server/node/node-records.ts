import { join } from 'node:path'
import type { ClusterTable } from '../../cluster/cluster-table.ts'
import { LATER_RECORDS_KEY, RECORDS_KEY } from '../../cluster/node.ts'
import type { Foundation } from './node-foundation.ts'
import type { Membership } from '../peers/membership.ts'
import type { ListenerNotices } from '../balancing/listener-notices.ts'
import { CaptureRecorder } from '../features/inspector/capture-recorder.ts'
import { EndpointCaptures } from '../features/inspector/endpoint-captures.ts'
import { EndpointBlocks } from '../features/blocks/endpoint-blocks.ts'
import { EndpointKeys } from '../admin/api/endpoint-keys.ts'
import { ListenerShares } from '../features/shares/listener-shares.ts'
import type { EndpointPolicies } from '../policy/endpoint-policy.ts'
import { RecordStore } from '../records/record-store.ts'
import { TenantRecords } from '../features/tenants/tenant-records.ts'
import { TokenRevocations } from '../features/revocations/token-revocations.ts'
import type { NodeCalls } from '../calls/node-calls.ts'
import type { UpstreamPort } from '../tunnels/upstream-port.ts'

interface RecordParts extends Foundation {
  readonly calls: NodeCalls
  readonly policies: EndpointPolicies
  readonly table: ClusterTable
  readonly membership: Pick<Membership, 'advertise'>
  readonly upstream: UpstreamPort
  readonly notices: ListenerNotices
}

/** What all nodes hold, and the parts that enforce it on this one. */
export type NodeRecords = ReturnType<typeof buildRecords>

export function buildRecords(parts: RecordParts) {
  const { policies, tenantNamespaces, authentication, events, notices, quotas } = parts
  const { tenants: directory, logger, config, nodeId } = parts
  const records = buildStore(parts)
  const endRefused = oncePerTurn(() => endRefusedTunnels(parts))
  const isTenant = (id: string) => directory.get(id) !== undefined
  const keys = new EndpointKeys({ isTenant, tenantNamespaces })
  const { bodies } = config.admin.inspector
  const recorder = new CaptureRecorder({ nodeId, bodies, tenantNamespaces })
  const tenants = new TenantRecords({
    records,
    directory,
    changed: () => {
      authentication.replaceTenants(directory.all(), records.knows('tenant'))
      quotas.replaceTenants(directory.all())
      endRefused()
    },
    logger: logger.child('records'),
  })
  const updateTenants = oncePerTurn(() => tenants.update())
  records.onChange((kind) => {
    if (kind === 'tenant') updateTenants()
  })
  return {
    records,
    tenantRecords: tenants,
    blocks: new EndpointBlocks({ records, policies, endRefused, keys }),
    recorder,
    captures: new EndpointCaptures({ ...parts, records, keys, recorder, bodies }),
    shares: new ListenerShares({
      records,
      enforce: (listenerId, share) => notices.setShare(listenerId, share),
    }),
    revocations: new TokenRevocations({
      records,
      revoked: authentication.revoked,
      endRefused,
      isTenant,
      emit: (event) => events.emit(event),
    }),
  }
}

/** Ends the tunnels of blocked endpoints, revoked tokens and tenants that are gone. */
function endRefusedTunnels(parts: RecordParts): void {
  const { policies, authentication, upstream, tenants, logger } = parts
  const { revoked } = authentication
  const refused = [...upstream.tunnels.all()].filter(
    ({ routeKey, grant, tenantId }) =>
      policies.listenerRefusal(routeKey) !== undefined ||
      (grant !== undefined && revoked.has(grant, tenantId)) ||
      (tenantId !== '' && tenants.get(tenantId) === undefined),
  )
  for (const tunnel of refused) tunnel.end()
  if (refused.length === 0) return
  const text = 'ended tunnels of blocked endpoints, revoked tokens or deleted tenants'
  logger.child('upstream').info(text, { tunnels: refused.length })
}

/** Many records can change at once, and each tunnel has to be checked only once then. */
function oncePerTurn(act: () => void): () => void {
  let isPlanned = false
  return () => {
    if (isPlanned) return
    isPlanned = true
    queueMicrotask(() => {
      isPlanned = false
      act()
    })
  }
}

function buildStore({ config, nodeId, calls, table, membership, logger }: RecordParts) {
  const { cluster, stateDir } = config
  return new RecordStore({
    nodeId,
    calls,
    nodes: () => table.nodes(),
    advertise: (digest) => membership.advertise(RECORDS_KEY, digest),
    advertiseLater: (digest) => membership.advertise(LATER_RECORDS_KEY, digest),
    isShared: cluster.secret.isSet,
    joins: cluster.join.length > 0,
    path: stateDir === '' ? '' : join(stateDir, 'records.json'),
    logger: logger.child('records'),
  })
}
