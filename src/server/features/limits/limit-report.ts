import type { Authentication } from '../../../auth/authentication.ts'
import type { NodeLimitsDocument } from './limit-operations.ts'
import type { NodeLimits } from '../../limits/node-limits.ts'
import type { PortTls } from '../../certificates/port-tls.ts'
import type { TenantQuotas } from '../../tenants/quotas.ts'

type Port = NodeLimitsDocument['bans'][number]['port']

interface ReportedParts {
  readonly limits: Pick<NodeLimits, 'totals' | 'bans'>
  readonly quotas: Pick<TenantQuotas, 'usage'>
  readonly tls: Pick<PortTls, 'expiries'>
  readonly authentication: Pick<Authentication, 'refusals' | 'keySets'>
}

/** What this node refuses and what it has left, for the API. */
export function limitReport({
  limits,
  quotas,
  tls,
  authentication,
}: ReportedParts): Omit<NodeLimitsDocument, 'node_id'> {
  return {
    exceeded: limits.totals(),
    refusals: Array.from(authentication.refusals.entries(), ({ labels, member }) => ({
      port: labels['port'] as Port,
      reason: labels['reason'] as string,
      total: member.value,
    })),
    bans: limits.bans().map(({ port, address, leftMs }) => ({
      port,
      address,
      until: timeText(Date.now() + leftMs),
    })),
    tenants: quotas.usage().map(({ tenantId, endpoints, connections, requests }) => ({
      id: tenantId,
      endpoints: quotaOf(endpoints),
      connections: quotaOf(connections),
      requests: quotaOf(requests),
    })),
    certificates: tls.expiries().map(({ port, expiresMs }) => ({
      port,
      expires_at: timeText(expiresMs),
    })),
    key_sets: authentication.keySets(),
  }
}

/** Zero is no limit. */
function quotaOf({ used, limit }: { readonly used: number; readonly limit: number }) {
  return limit === 0 ? { used } : { used, limit }
}

function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString()
}
