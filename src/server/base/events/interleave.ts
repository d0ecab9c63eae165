import { getSequenceNumber, type PikoEvent } from './event.ts'

/**
 * Merges the events that a node received with the events that it missed, by timestamp. The order
 * within each list is preserved, because that order is causal even when clocks are skewed.
 */
export function interleave<Item>(
  receivedItems: readonly Item[],
  missedItems: readonly Item[],
  getTimeMs: (item: Item) => number,
): Item[] {
  const mergedItems: Item[] = []
  let missedIndex = 0
  for (const item of receivedItems) {
    for (
      ;
      missedIndex < missedItems.length &&
      getTimeMs(missedItems[missedIndex] as Item) <= getTimeMs(item);
      missedIndex++
    ) {
      mergedItems.push(missedItems[missedIndex] as Item)
    }
    mergedItems.push(item)
  }
  return [...mergedItems, ...missedItems.slice(missedIndex)]
}

/**
 * Sorts each node's events by sequence number. An event only swaps positions with other events from
 * the same node. The clocks of different nodes are never compared.
 */
export function sortPerNode<Item>(
  items: readonly Item[],
  getEvent: (item: Item) => PikoEvent,
): Item[] {
  const stacksByNode = new Map<string, Item[]>()
  const sortedItems = items.toSorted(
    (a, b) => getSequenceNumber(getEvent(a)) - getSequenceNumber(getEvent(b)),
  )
  for (const item of sortedItems.toReversed()) {
    const { nodeId } = getEvent(item)
    const nodeItems = stacksByNode.get(nodeId) ?? []
    stacksByNode.set(nodeId, nodeItems)
    nodeItems.push(item)
  }
  return items.map((item) => stacksByNode.get(getEvent(item).nodeId)?.pop() as Item)
}
