import { listMembers } from '../../../http/fields.ts'
import type { EdgeRequest } from '../../edge/edge-request.ts'
import type { AccessRule } from './settings.ts'
import { ANY_PATH, isBelow, readPath, segmentsOf } from '../../../http/request-path.ts'

/** The rules that apply to a request, and why they were selected. */
export interface RuleChoice {
  /** The request must satisfy all of them. There is more than one only if the path is ambiguous. */
  readonly rules: readonly AccessRule[]
  /** True if no rule is certain to match, so `proxy.auth` also applies. */
  readonly fallsBack: boolean
  readonly why: keyof typeof CHOICE_REASONS
}

export const CHOICE_REASONS = {
  'first-match': 'it is the first rule that matches',
  'no-match': 'no rule matches, so proxy.auth decides',
  'odd-path': 'services may interpret this path differently, so every rule that could match applies',
  'other-protocol': 'the upgraded protocol could reach any path, so every rule applies',
  'http-only': 'the rule applies to HTTP requests, which Piko cannot inspect in TCP or TLS connections',
} as const

/**
 * Selects the rules that apply to a request from the endpoint's rules (`AccessRules.get`). The
 * reason `http-only` means that the request must be denied.
 */
export function chooseRules(
  rules: readonly AccessRule[],
  { target, isTcp, fields }: Pick<EdgeRequest, 'target' | 'isTcp' | 'fields'>,
): RuleChoice {
  const [first] = rules
  if (first === undefined) return { rules, fallsBack: true, why: 'no-match' }
  const aboutHttp = isTcp ? rules.find((rule) => isAboutHttp(rule)) : undefined
  if (aboutHttp !== undefined) return { rules: [aboutHttp], fallsBack: false, why: 'http-only' }
  if (!hasPath(first)) return { rules, fallsBack: false, why: 'first-match' }
  // h2c is safe because the edge never forwards that upgrade.
  const isOther = listMembers(fields, 'upgrade').some((to) => to !== 'websocket' && to !== 'h2c')
  const path = isOther ? ANY_PATH : readPath(target)
  const doubt = isOther ? 'other-protocol' : 'odd-path'
  const chosen: AccessRule[] = []
  for (const rule of rules) {
    const match = isBelow(path, segmentsOf(rule.path))
    if (match !== 'no') chosen.push(rule)
    if (match !== 'yes') continue
    return { rules: chosen, fallsBack: false, why: chosen.length > 1 ? doubt : 'first-match' }
  }
  return { rules: chosen, fallsBack: true, why: chosen.length > 0 ? doubt : 'no-match' }
}

/** Whether the rule applies only to some paths. */
export function hasPath({ path }: Pick<AccessRule, 'path'>): boolean {
  return path !== '' && path !== '/'
}

function isAboutHttp(rule: AccessRule): boolean {
  return hasPath(rule) || rule.allow.some((way) => way !== 'public' && way !== 'token')
}
