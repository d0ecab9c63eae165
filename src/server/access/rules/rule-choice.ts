import { listMembers } from '../../../http/fields.ts'
import type { EdgeRequest } from '../../edge/edge-request.ts'
import type { AccessRule } from './settings.ts'
import { ANY_PATH, isBelow, readPath, segmentsOf } from '../../../http/request-path.ts'

/** The rules that decide over a request, and why these. */
export interface RuleChoice {
  /** The request has to meet each of them. Several only if `why` is a doubt. */
  readonly rules: readonly AccessRule[]
  /** No rule is certain to match, so `proxy.auth` decides, too. */
  readonly fallsBack: boolean
  readonly why: keyof typeof CHOICE_REASONS
}

export const CHOICE_REASONS = {
  'first-match': 'it is the first rule that matches',
  'no-match': 'no rule matches, so proxy.auth decides',
  'odd-path': 'services may read this path in different ways, so each rule that may match applies',
  'other-protocol': 'the protocol of this upgrade may reach any path, so each rule applies',
  'http-only': 'the rule is about HTTP requests, which Piko cannot see in TCP or TLS connections',
} as const

/** `rules` are those of the endpoint (`AccessRules.of`). With `http-only` it is refused. */
export function chooseRules(
  rules: readonly AccessRule[],
  { target, isTcp, fields }: Pick<EdgeRequest, 'target' | 'isTcp' | 'fields'>,
): RuleChoice {
  const [first] = rules
  if (first === undefined) return { rules, fallsBack: true, why: 'no-match' }
  const aboutHttp = isTcp ? rules.find((rule) => isAboutHttp(rule)) : undefined
  if (aboutHttp !== undefined) return { rules: [aboutHttp], fallsBack: false, why: 'http-only' }
  if (!hasPath(first)) return { rules, fallsBack: false, why: 'first-match' }
  // The edge never passes on h2c.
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

/** Whether the rule is for some paths only. */
export function hasPath({ path }: Pick<AccessRule, 'path'>): boolean {
  return path !== '' && path !== '/'
}

function isAboutHttp(rule: AccessRule): boolean {
  return hasPath(rule) || rule.allow.some((way) => way !== 'public' && way !== 'token')
}
