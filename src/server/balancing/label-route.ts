import type { ListenerTraits } from '../../cluster/listener-traits.ts'
import { fieldValue, type Fields } from '../../http/fields.ts'
import type { RouteRule } from './settings.ts'

/** Routes requests with a given header to the listeners with given labels. */
export interface LabelRoute {
  /** The lowercase header name. */
  readonly header: string
  /** Empty matches any value. */
  readonly value: string
  readonly labels: ReadonlyMap<string, string>
}

type Labelled = Pick<ListenerTraits, 'labels'>

export function labelRouteOf({ match, labels }: RouteRule): LabelRoute {
  const { header, value } = match
  return { header: header.toLowerCase(), value, labels: new Map(labels) }
}

/**
 * Returns a predicate for the listeners that should serve a request. The first matching route
 * selects listeners by label. If no route matches, the listeners that no route selects are used.
 */
export function listenersFor(
  routes: readonly LabelRoute[],
  fields: Readonly<Fields>,
): (listener: Labelled) => boolean {
  const matching = routes.find((route) => matches(route, fields))
  if (matching !== undefined) return (listener) => leadsTo(matching, listener)
  return (listener) => !routes.some((route) => leadsTo(route, listener))
}

/** Returns the subset of a listener's labels that the routes refer to. */
export function routedLabels(
  routes: readonly LabelRoute[],
  labels: ReadonlyMap<string, string>,
): ReadonlyMap<string, string> {
  const names = new Set(routes.flatMap((route) => [...route.labels.keys()]))
  const routed = [...labels].filter(([name]) => names.has(name))
  // Gossip values are small, so put the labels that a route matches first to make sure they fit.
  const asked = routed.filter(([name, value]) => routes.some((to) => to.labels.get(name) === value))
  return new Map([...asked, ...routed])
}

function matches({ header, value }: LabelRoute, fields: Readonly<Fields>): boolean {
  const found = fieldValue(fields, header)
  return found !== undefined && (value === '' || found === value)
}

function leadsTo(route: LabelRoute, { labels }: Labelled): boolean {
  for (const [name, value] of route.labels) if (labels.get(name) !== value) return false
  return true
}
