import { NodeExposure } from '../../ingress/access/node-exposure.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  ENDPOINT_PARAMETERS,
  pageCursorSchema,
  pageLimitSchema,
  validateEndpoint,
} from '../../admin/api/property-schemas.ts'
import { mayBeEmpty, optional, text } from '../../admin/api/schema.ts'
import { AccessOverview } from './access-overview.ts'
import { describeOpenings, describeRestrictions } from './exposure-text.ts'
import { endpointAccessSchema, overviewSchema } from './overview-documents.ts'
import type { RuleMatches } from './rule-matches.ts'
import type { RuleContext } from './rule-operations.ts'

export interface OverviewContext extends RuleContext {
  readonly ruleMatches: RuleMatches
}

const getAccessOverview = operation({
  id: 'getAccessOverview',
  method: 'GET',
  path: '/access/overview',
  scope: 'read',
  resource: 'rule',
  summary: 'Lists what is reachable without credentials, and what each access rule applies to.',
  description:
    "Covers the whole cluster's endpoints, under this node's configuration. The node cannot see " +
    'checks that an agent or a service makes, such as `piko http --password`.',
  query: {
    q: optional(
      mayBeEmpty(
        text("A case-insensitive substring of an endpoint, a tenant, or a rule's name or path."),
      ),
    ),
    limit: pageLimitSchema,
    cursor: pageCursorSchema,
  },
  response: overviewSchema,
  respond: async (context: OverviewContext, { query: { q = '', limit, cursor } }) =>
    new AccessOverview(context, await context.ruleMatches.get(), q).toDocument(limit, cursor),
})

const getEndpointAccess = operation({
  id: 'getEndpointAccess',
  method: 'GET',
  path: '/endpoints/{id}/access',
  scope: 'read',
  resource: 'rule',
  confinedBy: 'query',
  summary: 'Reports who can reach an endpoint, which does not have to be online.',
  ...ENDPOINT_PARAMETERS,
  response: endpointAccessSchema,
  respond: (context: OverviewContext, { params: { id }, query: { tenant } }) => {
    const { node } = context
    const error = validateEndpoint(node.tenants, tenant, id)
    if (error !== undefined) return error
    const exposure = new NodeExposure(node).describe(node.tenants.toRouteKey(tenant, id))
    return {
      access: exposure.summary,
      ...describeOpenings(context, exposure),
      restrictions: describeRestrictions(context, exposure),
    }
  },
})

export const OVERVIEW_OPERATIONS = [getAccessOverview, getEndpointAccess]
