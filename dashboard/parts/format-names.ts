import { compareNaturally } from '#std/natural-order.ts'

/** Joins names with commas in natural sort order: `n2, n10`. */
export function formatNames(names: readonly string[]): string {
  return names.toSorted(compareNaturally).join(', ')
}
