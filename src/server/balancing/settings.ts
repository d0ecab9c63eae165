import { AFFINITY_MODES, parseAffinityMode } from '../../protocol/affinity-mode.ts'
import { items, section, type ConfigOf, type Diagnostic } from '../../config/schema/section.ts'
import { text } from '../../config/schema/text-fields.ts'
import { isToken } from '../../http/characters.ts'
import { labelList } from '../../net/label-settings.ts'
import { endpointPattern } from './endpoint-pattern.ts'
import { hasRoomFor } from '../../cluster/listener-traits.ts'

const affinityRuleSection = section({
  endpoint: text({
    required: true,
    help: 'Endpoints that the rule is for; * stands for any characters, as in mcp-*.',
  }),
  mode: text({
    required: true,
    allowed: AFFINITY_MODES,
    help:
      'client: all requests of a client address reach the same listener. header:<name>: those ' +
      'with the same value of the header. cookie:<name>: those of the same browser, by a cookie ' +
      'that Piko sets. mcp: those of the same session of the Model Context Protocol. none: any ' +
      'listener, whatever the listeners ask for.',
    check: (mode) => (parseAffinityMode(mode) === undefined ? 'mode is unknown' : undefined),
  }),
})

/** `proxy.affinity` */
export const affinitySetting = items(affinityRuleSection, {
  ifEmpty: 'harmless',
  help:
    'Which requests stay with one of several listeners of an endpoint. The first rule that ' +
    'matches the endpoint counts; without one, the affinity that its listeners ask for.',
  called: { noun: 'endpoint', by: 'endpoint' },
  reload: true,
})

export type AffinityRule = ConfigOf<typeof affinitySetting>[number]

/** RFC 9110 §5.6.2 */

const routeRuleSection = section(
  {
    endpoint: text({
      required: true,
      help: 'Endpoints that the rule is for; * stands for any characters.',
    }),
    match: section(
      {
        header: text({
          required: true,
          help: 'The name of a header.',
          check: (name) => (isToken(name) ? undefined : 'header is not the name of a header'),
        }),
        value: text({ ifEmpty: 'deliberate', help: 'Its value; empty for any.' }),
      },
      { help: 'The requests that the rule is for.' },
    ),
    labels: labelList({
      required: true,
      help: 'Labels of the agents that get these requests, such as version=canary.',
    }),
  },
  {
    *check({ labels }) {
      if (hasRoomFor(new Map(labels))) return
      const cause = 'labels are too long to pass between nodes; use fewer or shorter ones'
      yield { at: 'labels', text: `${cause}, about 200 ASCII characters in all` }
    },
  },
)

/** `proxy.routes` */
export const routesSetting = items(routeRuleSection, {
  ifEmpty: 'harmless',
  help:
    'Requests that go to agents with certain labels, such as those of a canary; all other ' +
    'requests go to the other agents of the endpoint. The first rule that matches counts.',
  called: { noun: 'endpoint', by: 'endpoint' },
  reload: true,
})

export type RouteRule = ConfigOf<typeof routesSetting>[number]

interface Balancing {
  readonly affinity: readonly AffinityRule[]
  readonly routes: readonly RouteRule[]
}

/** Rules that never apply, because an earlier one matches whatever they match. */
export function* unreachedRules({ affinity, routes }: Balancing): Generator<Diagnostic> {
  for (const [i, { endpoint }] of affinity.entries()) {
    const winner = affinity.slice(0, i).find((earlier) => isCovered(endpoint, earlier.endpoint))
    if (winner !== undefined)
      yield { at: 'affinity', text: neverApplies('affinity', endpoint, winner) }
  }
  for (const [i, { endpoint, match }] of routes.entries()) {
    const winner = routes.slice(0, i).find((earlier) => {
      const isSame = earlier.match.header.toLowerCase() === match.header.toLowerCase()
      const isWider = earlier.match.value === '' || earlier.match.value === match.value
      return isSame && isWider && isCovered(endpoint, earlier.endpoint)
    })
    if (winner !== undefined) yield { at: 'routes', text: neverApplies('routes', endpoint, winner) }
  }
}

/** The asterisk of a pattern is matched by that of a wider one, and by nothing else. */
function isCovered(endpoint: string, wider: string): boolean {
  return endpointPattern(wider).test(endpoint)
}

function neverApplies(setting: string, endpoint: string, winner: { endpoint: string }): string {
  const first = `the one for ${winner.endpoint} overrides it`
  return `the rule of ${setting} for ${endpoint} never applies: ${first}`
}
