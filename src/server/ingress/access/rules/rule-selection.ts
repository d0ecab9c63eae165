import { headerListItems } from '#core/http/headers.ts'
import { getWebDavPaths, type PathRequest } from '#core/http/path-headers.ts'
import type { EdgeRequest } from '../../edge/edge-request.ts'
import type { AccessRule } from './settings.ts'
import {
  ANY_PATH,
  matchPathPrefix,
  parseRequestPath,
  type RequestPath,
  splitPath,
} from '#core/http/request-path.ts'

/** The rules that apply to a request, and why they were selected. */
export interface RuleSelection {
  /**
   * The request must satisfy all of these rules. There is more than one only if the path is
   * ambiguous, or if the request names several paths.
   */
  readonly rules: readonly AccessRule[]
  /** True if no rule is certain to match, so `proxy.auth` also applies. */
  readonly fallsBackToProxyAuth: boolean
  readonly reason: keyof typeof SELECTION_REASONS
}

export const SELECTION_REASONS = {
  'first-match': 'this is the first matching rule',
  'no-match': 'no rule matches, so proxy.auth applies',
  'odd-path':
    'services may interpret this path differently, so every rule that could match applies',
  'other-protocol': 'the upgraded protocol could reach any path, so every rule applies',
  'http-only':
    'the rule applies to HTTP requests, which Piko cannot inspect in TCP or TLS connections',
} as const

/**
 * Selects the rules that apply to a request from the endpoint's rules (`AccessRules.get`). A rule
 * that inspects HTTP requests cannot be checked on a TCP or TLS connection. In that case the result
 * has `reason: 'http-only'`, and the caller must deny the connection.
 */
export function selectRules(
  rules: readonly AccessRule[],
  request: PathRequest & Pick<EdgeRequest, 'kind'>,
): RuleSelection {
  const { target, kind, headers } = request
  const [firstRule] = rules
  if (firstRule === undefined) return { rules, fallsBackToProxyAuth: true, reason: 'no-match' }
  const httpOnlyRule = kind === 'http' ? undefined : rules.find((rule) => isHttpOnly(rule))
  if (httpOnlyRule !== undefined)
    return { rules: [httpOnlyRule], fallsBackToProxyAuth: false, reason: 'http-only' }
  if (!hasPath(firstRule)) return { rules, fallsBackToProxyAuth: false, reason: 'first-match' }
  // After an upgrade to an unknown protocol, the client could request any path. h2c is exempt,
  // because the proxy port never forwards that upgrade.
  const isOtherProtocol = headerListItems(headers, 'upgrade').some(
    (protocol) => protocol !== 'websocket' && protocol !== 'h2c',
  )
  if (isOtherProtocol) return selectForPath(rules, ANY_PATH, 'other-protocol')
  let selection = selectForPath(rules, parseRequestPath(target), 'odd-path')
  for (const path of getWebDavPaths(request)) {
    const other = selectForPath(rules, path, 'odd-path')
    selection = {
      rules: [...new Set([...selection.rules, ...other.rules])],
      fallsBackToProxyAuth: selection.fallsBackToProxyAuth || other.fallsBackToProxyAuth,
      reason: selection.reason,
    }
  }
  return selection
}

function selectForPath(
  rules: readonly AccessRule[],
  path: RequestPath,
  ambiguity: RuleSelection['reason'],
): RuleSelection {
  const selectedRules: AccessRule[] = []
  for (const rule of rules) {
    const match = matchPathPrefix(path, splitPath(rule.path))
    if (match !== 'no') selectedRules.push(rule)
    if (match !== 'yes') continue
    return {
      rules: selectedRules,
      fallsBackToProxyAuth: false,
      reason: selectedRules.length > 1 ? ambiguity : 'first-match',
    }
  }
  return {
    rules: selectedRules,
    fallsBackToProxyAuth: true,
    reason: selectedRules.length > 0 ? ambiguity : 'no-match',
  }
}

/** Whether the rule applies only to some paths. */
export function hasPath({ path }: Pick<AccessRule, 'path'>): boolean {
  return path !== '' && path !== '/'
}

/** Whether the rule denies all TCP and TLS connections. */
export function isHttpOnly(rule: AccessRule): boolean {
  return (
    rule.isHttpOnly === true ||
    hasPath(rule) ||
    rule.allow.some((methodName) => methodName !== 'public' && methodName !== 'token')
  )
}
