/**
 * Compares strings in natural sort order, so `pump-2` comes before `pump-10`. A run of digits of
 * any length compares as a number, and everything else by code unit. Only identical strings tie
 * (`7` precedes `007`), and the locale is ignored, so every node resolves a pagination cursor to
 * the same position.
 */
export function compareNaturally(a: string, b: string): number {
  let at = 0
  while (at < a.length && a.charCodeAt(at) === b.charCodeAt(at)) at++
  let start = at
  while (isDigitAt(a, start - 1)) start--
  if (!isDigitAt(a, start) || !isDigitAt(b, start)) return compareCodeUnits(a, b)
  const [aEnd, bEnd] = [endOfDigits(a, at), endOfDigits(b, at)]
  if (aEnd === bEnd) return compareCodeUnits(a, b)
  const aDigits = a.slice(endOfZeros(a, start), aEnd)
  const bDigits = b.slice(endOfZeros(b, start), bEnd)
  return aDigits.length - bDigits.length || compareCodeUnits(aDigits, bDigits) || aEnd - bEnd
}

/** Compares strings by UTF-16 code unit, like `sort()` without a comparator. */
export function compareCodeUnits(a: string, b: string): number {
  if (a === b) return 0
  return a < b ? -1 : 1
}

function isDigitAt(text: string, at: number): boolean {
  if (at < 0 || at >= text.length) return false
  const code = text.charCodeAt(at)
  return code >= 0x30 && code <= 0x39
}

function endOfDigits(text: string, start: number): number {
  let end = start
  while (isDigitAt(text, end)) end++
  return end
}

function endOfZeros(text: string, start: number): number {
  let end = start
  while (text[end] === '0') end++
  return end
}
