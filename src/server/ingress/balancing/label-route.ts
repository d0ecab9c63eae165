import type { ListenerTraits } from '#core/routing-table/listener-traits.ts'
import { headerValue, type RawHeaders } from '#core/http/headers.ts'
import type { RouteRule } from './settings.ts'

/** Routes requests with a given header to the listeners with given labels. */
export interface LabelRoute {
  /** The lowercase header name. */
  readonly header: string
  /** The header value to match. An empty string matches any value. */
  readonly value: string
  readonly labels: ReadonlyMap<string, string>
}

type LabeledListener = Pick<ListenerTraits, 'labels'>

export function toLabelRoute({ match, labels }: RouteRule): LabelRoute {
  const { header, value } = match
  return { header: header.toLowerCase(), value, labels: new Map(labels) }
}

/**
 * Returns a predicate for the listeners that should serve a request. The first matching route
 * selects listeners by label. A request that matches no route goes to the default listeners: those
 * that no route selects.
 */
export function buildListenerFilter(
  routes: readonly LabelRoute[],
  headers: Readonly<RawHeaders>,
): (listener: LabeledListener) => boolean {
  const matchedRoute = routes.find((route) => matches(route, headers))
  if (matchedRoute !== undefined) return (listener) => selectsListener(matchedRoute, listener)
  return (listener) => !routes.some((route) => selectsListener(route, listener))
}

/** Returns the subset of a listener's labels that the routes refer to. */
export function selectRoutedLabels(
  routes: readonly LabelRoute[],
  labels: ReadonlyMap<string, string>,
): ReadonlyMap<string, string> {
  const names = new Set(routes.flatMap((route) => [...route.labels.keys()]))
  const routedLabels = [...labels].filter(([name]) => names.has(name))
  // Gossip values have a size limit, so labels at the end may be dropped. Labels that match a route
  // therefore go first.
  const matchedLabels = routedLabels.filter(([name, value]) =>
    routes.some((route) => route.labels.get(name) === value),
  )
  return new Map([...matchedLabels, ...routedLabels])
}

function matches({ header, value }: LabelRoute, headers: Readonly<RawHeaders>): boolean {
  const actualValue = headerValue(headers, header)
  return actualValue !== undefined && (value === '' || actualValue === value)
}

function selectsListener(route: LabelRoute, { labels }: LabeledListener): boolean {
  for (const [name, value] of route.labels) if (labels.get(name) !== value) return false
  return true
}
