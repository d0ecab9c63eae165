/**
 * Whether the pattern `outer` matches the id `inner`, or every id that the pattern `inner` matches.
 * `*` matches any characters, and only a wildcard covers a wildcard. This never backtracks: as a
 * regular expression, a pattern with many wildcards would take exponential time.
 */
export function coversPattern(outer: string, inner: string): boolean {
  let start = outer.indexOf('*')
  if (start < 0) return outer === inner
  if (!inner.startsWith(outer.slice(0, start))) return false
  let offset = start++
  for (let end = outer.indexOf('*', start); end >= 0; end = outer.indexOf('*', start)) {
    const index = inner.indexOf(outer.slice(start, end), offset)
    if (index < 0) return false
    offset = index + end - start
    start = end + 1
  }
  return inner.slice(offset).endsWith(outer.slice(start))
}
