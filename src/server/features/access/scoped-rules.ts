import type { ApiError } from '../../admin/api/api-error.ts'
import type { ApiRequest } from '../../admin/api/operation.ts'
import { outsideTenant, unscopedTokenRequired } from '../../admin/api/scoped-access.ts'

export type RuleCaller = Pick<ApiRequest, 'isScoped' | 'boundTenantId'>

/** A write of one rule. The settings are flat, as in `proxy.access`. */
interface RuleChange {
  readonly name: string
  readonly before: Readonly<Record<string, unknown>> | undefined
  readonly after: Readonly<Record<string, unknown>> | undefined
}

/** The settings that make a node read one of its files, or send requests from its network. */
const NODE_SETTINGS = ['forward_url', 'users_file']

/** Returns an error if the caller has a scoped token that does not permit the change. */
export function checkScopedRuleChange(
  { isScoped, boundTenantId }: RuleCaller,
  change: RuleChange,
): ApiError | undefined {
  if (!isScoped) return undefined
  const tenantError = boundTenantId === undefined ? undefined : checkTenant(boundTenantId, change)
  if (tenantError !== undefined) return tenantError
  const { before, after } = change
  const nodeSetting = NODE_SETTINGS.find((name) =>
    [before, after].some((rule) => Boolean(rule?.[name])),
  )
  return nodeSetting === undefined ? undefined : unscopedTokenRequired(`a rule with ${nodeSetting}`)
}

function checkTenant(tenantId: string, { name, before, after }: RuleChange): ApiError | undefined {
  // Rule names are cluster-wide. The prefix keeps a tenant from taking or probing the names of
  // others. Tenant IDs may contain a dot, so it must also be the last one.
  const isOwnName = name.slice(0, Math.max(0, name.lastIndexOf('.'))) === tenantId
  if (before?.['tenant'] !== tenantId && !isOwnName)
    return outsideTenant(tenantId, `the names of its new rules must be like "${tenantId}.api"`)
  const isForOther = [before, after].some((rule) => rule && rule['tenant'] !== tenantId)
  return isForOther ? outsideTenant(tenantId, 'the rule is not for that tenant') : undefined
}
