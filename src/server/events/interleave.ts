import { serialOf, type PikoEvent } from './event.ts'

/**
 * Merges the events a node received with the events it missed, by timestamp. Each list keeps its
 * internal order, which is causal even when node clocks are skewed.
 */
export function interleave<Item>(
  heard: readonly Item[],
  missed: readonly Item[],
  timeOf: (item: Item) => number,
): Item[] {
  const all: Item[] = []
  let next = 0
  for (const item of heard) {
    for (; next < missed.length && timeOf(missed[next] as Item) <= timeOf(item); next++) {
      all.push(missed[next] as Item)
    }
    all.push(item)
  }
  return [...all, ...missed.slice(next)]
}

/**
 * Sorts each node's events by serial, within the positions that the node's events already occupy.
 * This never compares the clocks of different nodes.
 */
export function inOrderOfNodes<Item>(
  items: readonly Item[],
  eventOf: (item: Item) => PikoEvent,
): Item[] {
  const latestFirst = new Map<string, Item[]>()
  const sorted = items.toSorted((a, b) => serialOf(eventOf(a)) - serialOf(eventOf(b)))
  for (const item of sorted.toReversed()) {
    const { nodeId } = eventOf(item)
    const ofNode = latestFirst.get(nodeId) ?? []
    latestFirst.set(nodeId, ofNode)
    ofNode.push(item)
  }
  return items.map((item) => latestFirst.get(eventOf(item).nodeId)?.pop() as Item)
}
