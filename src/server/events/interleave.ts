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
