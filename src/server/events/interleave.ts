import { serialOf, type PikoEvent } from './event.ts'

/**
 * Joins what a node has heard with what it has missed, by time. Each list keeps its order, which is
 * that of causes even where the clocks of nodes differ.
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

/** Sorts the events of each node among the places that they have: only one clock is compared. */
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
