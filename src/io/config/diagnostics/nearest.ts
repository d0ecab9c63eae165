/**
 * Suggests a correction for a mistyped name: the candidate with the smallest edit distance, if it
 * is close enough.
 */
export function findClosestMatch(input: string, candidates: Iterable<string>): string | undefined {
  const normalizedInput = normalizeName(input)
  let bestMatch: string | undefined
  let bestDistance = Math.max(1, Math.floor(normalizedInput.length / 3)) + 1
  for (const candidate of candidates) {
    const distance = editDistance(normalizedInput, normalizeName(candidate), bestDistance)
    if (distance < bestDistance) {
      bestMatch = candidate
      bestDistance = distance
    }
  }
  return bestMatch
}

/** Ignores case and separators, so that `bindAddr`, `bind-addr` and `Bind_Addr` compare equal. */
function normalizeName(name: string): string {
  return name.toLowerCase().replaceAll(/[-_\s]/g, '')
}

/**
 * Computes the optimal string alignment distance: the number of insertions, deletions,
 * substitutions and adjacent transpositions. Returns `limit` early if the distance is certain to be
 * `limit` or more.
 *
 *          s e c r e t     each cell is the minimum of left + 1, above + 1,
 *        0 1 2 3 4 5 6     diagonal + (0 if equal, else 1), and, for a
 *      s 1 0 1 2 3 4 5     transposition, the cell two up and two left + 1
 *      e 2 1 0 1 2 3 4
 */
function editDistance(left: string, right: string, limit: number): number {
  if (Math.abs(left.length - right.length) >= limit || left.length > 100) return limit
  let rowBeforePrevious: number[] = []
  let previousRow = Array.from({ length: right.length + 1 }, (_, column) => column)
  for (let row = 1; row <= left.length; row += 1) {
    const currentRow = [row]
    for (let column = 1; column <= right.length; column += 1) {
      const isMatch = left[row - 1] === right[column - 1]
      let distance = Math.min(
        (currentRow[column - 1] as number) + 1,
        (previousRow[column] as number) + 1,
        (previousRow[column - 1] as number) + (isMatch ? 0 : 1),
      )
      const isTransposed =
        left[row - 1] === right[column - 2] && left[row - 2] === right[column - 1]
      if (row > 1 && column > 1 && isTransposed)
        distance = Math.min(distance, (rowBeforePrevious[column - 2] ?? 0) + 1)
      currentRow.push(distance)
    }
    rowBeforePrevious = previousRow
    previousRow = currentRow
  }
  return previousRow[right.length] as number
}
