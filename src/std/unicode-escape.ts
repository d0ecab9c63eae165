/** Replaces each match, which must be one UTF-16 code unit, with an escape such as `\u001b`. */
export function escapeUnicode(text: string, pattern: RegExp): string {
  return text.replaceAll(
    pattern,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
