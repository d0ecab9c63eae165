/**
 * Copies a string for long-term storage. A V8 slice of a request head would keep the whole head in
 * memory.
 */
export function copyString(text: string): string {
  return Buffer.from(text).toString()
}
