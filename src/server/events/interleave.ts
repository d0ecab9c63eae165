import { getSerial, type PikoEvent } from './event.ts'

/**
 * Merges the events that a node received with the events that it missed, by timestamp. The order
 * within each list is preserved, because that order is causal even when clocks are skewed.
 */
export function interleave<Item>(
  received: readonly Item[],
  missed: readonly Item[],
  getTimeMs: (item: Item) => number,
): Item[] {
  const merged: Item[] = []
  let next = 0
  for (const item of received) {
    for (; next < missed.length && getTimeMs(missed[next] as Item) <= getTimeMs(item); next++) {
      merged.push(missed[next] as Item)
    }
    merged.push(item)
  }
  return [...merged, ...missed.slice(next)]
}

/**
 * Sorts each node's events by sequence number, keeping them in the list positions that this node's
 * events already occupy. The clocks of different nodes are never compared.
 */
export function sortPerNode<Item>(
  items: readonly Item[],
  getEvent: (item: Item) => PikoEvent,
): Item[] {
  const latestFirst = new Map<string, Item[]>()
  const sorted = items.toSorted((a, b) => getSerial(getEvent(a)) - getSerial(getEvent(b)))
  for (const item of sorted.toReversed()) {
    const { nodeId } = getEvent(item)
    const nodeItems = latestFirst.get(nodeId) ?? []
    latestFirst.set(nodeId, nodeItems)
    nodeItems.push(item)
  }
  return items.map((item) => latestFirst.get(getEvent(item).nodeId)?.pop() as Item)
}
