import type { ListenerTraits } from '../../cluster/listener-traits.ts'
import { fieldValue, type Fields } from '../../http/fields.ts'
import type { RouteRule } from './settings.ts'

/** Leads requests with a certain field to the listeners with certain labels. */
export interface LabelRoute {
  /** The name of the field, in lower case. */
  readonly header: string
  /** '' for any value. */
  readonly value: string
  readonly labels: ReadonlyMap<string, string>
}

type Labelled = Pick<ListenerTraits, 'labels'>

export function labelRouteOf({ match, labels }: RouteRule): LabelRoute {
  const { header, value } = match
  return { header: header.toLowerCase(), value, labels: new Map(labels) }
}

/**
 * The listeners that a request is meant for. The first route that matches it names their labels;
 * without one, they are those to which no route leads.
 */
export function listenersFor(
  routes: readonly LabelRoute[],
  fields: Readonly<Fields>,
): (listener: Labelled) => boolean {
  const matching = routes.find((route) => matches(route, fields))
  if (matching !== undefined) return (listener) => leadsTo(matching, listener)
  return (listener) => !routes.some((route) => leadsTo(route, listener))
}

/** The labels of a listener by which routes tell listeners apart. */
export function routedLabels(
  routes: readonly LabelRoute[],
  labels: ReadonlyMap<string, string>,
): ReadonlyMap<string, string> {
  const names = new Set(routes.flatMap((route) => [...route.labels.keys()]))
  const routed = [...labels].filter(([name]) => names.has(name))
  // Gossip has little room, and the labels that a route asks for must have it.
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
