import { describeAmbiguousRange } from '#io/net/limits/ambiguous-ranges.ts'
import { coversPattern } from '../../ingress/balancing/endpoint-pattern.ts'
import type { AccessRule } from '../../ingress/access/rules/settings.ts'
import type { HostRule } from '../../ingress/hosts/host-settings.ts'

export interface RuleHint {
  readonly code: string
  readonly text: string
  readonly remedy: string
}

/**
 * Finds likely surprises in a rule that is being written. Each can be intended, so they are
 * reported with the write only, and not as problems of the node.
 */
export function* findRuleHints(
  { endpoint, path, allow, networks }: AccessRule,
  hosts: readonly HostRule[],
): Generator<RuleHint> {
  if (/\.[a-z]{2,}(?::\d+)?$/i.test(endpoint)) {
    yield {
      code: 'endpoint-is-host',
      text: `${endpoint} looks like a host name, but rules match endpoint names`,
      remedy: "name the endpoint, which is usually the host's first label",
    }
  }
  if (/,\s*\/|\/[:{]/.test(path)) {
    yield {
      code: 'path-is-pattern',
      text: `${path} is matched literally, not as a list or a pattern`,
      remedy: 'write one rule for each path prefix',
    }
  }
  const ambiguousRange = describeAmbiguousRange('"networks"', networks)
  if (ambiguousRange !== undefined) yield { code: 'range-excludes-ipv4', ...ambiguousRange }
  if (!allow.includes('public')) return
  const mount = hosts.find(
    (route) =>
      !route.shareOrigin &&
      coversPattern(endpoint.toLowerCase(), route.endpoint.toLowerCase()) &&
      hosts.some((other) => other.host === route.host && other.endpoint !== route.endpoint),
  )
  if (mount === undefined) return
  yield {
    code: 'public-shared-origin',
    text:
      `while ${mount.endpoint} is public, the other endpoints of ${mount.host} ` +
      'refuse logins and share links',
    remedy: `if you trust its pages, set share_origin for ${mount.endpoint} in proxy.hosts`,
  }
}
