import type { PastRequestDocument } from '#agent/agent-document.ts'

/** Whether a request matches every word of the filter. A word that starts with `-` excludes. */
export function matchesFilter(request: PastRequestDocument, filter: string): boolean {
  const { method, target, status, endpoint_id: endpointId } = request
  const keywords = [endpointId.toLowerCase(), String(status), `${Math.floor(status / 100)}xx`]
  if (request.pending === true) keywords.push('pending')
  if (request.asset === true) keywords.push('asset')
  const line = `${method} ${target}`.toLowerCase()
  const matches = (word: string): boolean => keywords.includes(word) || line.includes(word)
  return filter
    .toLowerCase()
    .split(/\s+/)
    .every((word) => (/^-./.test(word) ? !matches(word.slice(1)) : matches(word)))
}
