import { compareNaturally } from '../../src/std/natural-order.ts'

/** Names in one line, in the order in which people count: `n2, n10`. */
export function namesText(names: readonly string[]): string {
  return names.toSorted(compareNaturally).join(', ')
}
