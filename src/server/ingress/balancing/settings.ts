import { AFFINITY_MODES, parseAffinityMode } from '#core/protocol/affinity-mode.ts'
import { items, section, type ConfigOf, type Diagnostic } from '#io/config/schema/section.ts'
import { keyword, text } from '#io/config/schema/text-fields.ts'
import { isToken } from '#core/http/characters.ts'
import { labelList } from '#io/net/label-settings.ts'
import { coversPattern } from './endpoint-pattern.ts'
import { labelsFitInGossip } from '#core/routing-table/listener-traits.ts'

const affinityRuleSection = section({
  endpoint: text({
    required: true,
    help: 'Endpoints that the rule applies to; * matches any characters, as in mcp-*.',
  }),
  mode: keyword({
    required: true,
    allowed: AFFINITY_MODES,
    help:
      'Affinity mode. client: requests from the same client IP go to the same listener. ' +
      'header:<name>: requests with the same header value go to the same listener. ' +
      'cookie:<name>: Piko sets a cookie that keeps each browser on one listener. mcp: each ' +
      'Model Context Protocol session stays on one listener. none: no affinity, even if the ' +
      'listeners request it.',
    check: (mode) =>
      parseAffinityMode(mode) === undefined ? 'mode is not a valid affinity mode' : undefined,
  }),
})

/** The `proxy.affinity` setting. */
export const affinitySetting = items(affinityRuleSection, {
  ifEmpty: 'harmless',
  help:
    'Session affinity (sticky sessions) for endpoints with several listeners. The first rule ' +
    'that matches the endpoint applies. If none matches, the affinity requested by its ' +
    'listeners is used.',
  itemName: { noun: 'endpoint', by: 'endpoint' },
  reload: true,
})

export type AffinityRule = ConfigOf<typeof affinitySetting>[number]

/** One rule in `proxy.routes`. Its header name must be a valid token (RFC 9110 §5.6.2). */

const routeRuleSection = section(
  {
    endpoint: text({
      required: true,
      help: 'Endpoints that the rule applies to; * matches any characters.',
    }),
    match: section(
      {
        header: text({
          required: true,
          help: 'Name of the header to match.',
          check: (name) => (isToken(name) ? undefined : 'header is not a valid header name'),
        }),
        value: text({
          ifEmpty: 'deliberate',
          help: 'Header value to match. Empty matches any value.',
        }),
      },
      { help: 'Requests that the rule applies to.' },
    ),
    labels: labelList({
      required: true,
      help: 'Labels of the agents that receive these requests, such as version=canary.',
    }),
  },
  {
    *check({ labels }) {
      if (labelsFitInGossip(new Map(labels))) return
      const cause = 'labels are too long to gossip between nodes; use fewer or shorter ones'
      yield { at: 'labels', text: `${cause} (at most about 200 ASCII characters in total)` }
    },
  },
)

/** The `proxy.routes` setting. */
export const routesSetting = items(routeRuleSection, {
  ifEmpty: 'harmless',
  help:
    'Routes matching requests to agents with certain labels, such as a canary. All other ' +
    "requests go to the endpoint's other agents. The first matching rule applies.",
  itemName: { noun: 'endpoint', by: 'endpoint' },
  reload: true,
})

export type RouteRule = ConfigOf<typeof routesSetting>[number]

interface BalancingConfig {
  readonly affinity: readonly AffinityRule[]
  readonly routes: readonly RouteRule[]
}

/** Reports rules that never apply because an earlier rule shadows them. */
export function* findShadowedRules({ affinity, routes }: BalancingConfig): Generator<Diagnostic> {
  for (const [i, { endpoint }] of affinity.entries()) {
    const shadowingRule = affinity
      .slice(0, i)
      .find((earlierRule) => isCovered(endpoint, earlierRule.endpoint))
    if (shadowingRule !== undefined)
      yield { at: 'affinity', text: formatShadowedWarning('affinity', endpoint, shadowingRule) }
  }
  for (const [i, { endpoint, match }] of routes.entries()) {
    const shadowingRule = routes.slice(0, i).find((earlierRule) => {
      const isSameHeader = earlierRule.match.header.toLowerCase() === match.header.toLowerCase()
      const coversHeaderValue =
        earlierRule.match.value === '' || earlierRule.match.value === match.value
      return isSameHeader && coversHeaderValue && isCovered(endpoint, earlierRule.endpoint)
    })
    if (shadowingRule !== undefined)
      yield { at: 'routes', text: formatShadowedWarning('routes', endpoint, shadowingRule) }
  }
}

/**
 * Whether `widerPattern` matches every endpoint that `endpoint` matches. A wildcard in `endpoint`
 * is covered only by a wildcard in `widerPattern`.
 */
function isCovered(endpoint: string, widerPattern: string): boolean {
  return coversPattern(widerPattern, endpoint)
}

function formatShadowedWarning(
  setting: string,
  endpoint: string,
  shadowingRule: { endpoint: string },
): string {
  const reason = `it is shadowed by the earlier rule for ${shadowingRule.endpoint}`
  return `the ${setting} rule for ${endpoint} never applies: ${reason}`
}
