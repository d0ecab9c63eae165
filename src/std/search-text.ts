/**
 * Case-insensitive search in lists of agents, endpoints, tunnels and join keys. An item's search
 * text has one field per line, and a query becomes substrings to find in that text. A label term
 * includes the line breaks around it, so `store=1` cannot match `store=12`.
 */

/** Matches `name="value"`, in which a quote is doubled, or else a word. */
const TOKEN = /([^\s=]+=)"((?:[^"]|"")*)"(?!\S)|\S+/g
const LABEL_START = /^[^=]+=./

export function toSearchText(fields: readonly string[]): string {
  return ['', ...fields, ''].join('\n').toLowerCase()
}

/**
 * Returns the substrings that a matching search text contains. An unquoted value takes in as many
 * of the following words as spell a label for which `hasLabel` is true.
 */
export function parseSearch(query: string, hasLabel: (lowercase: string) => boolean): string[] {
  const text = query.toLowerCase()
  const tokens = [...text.matchAll(TOKEN)]
  const terms = new Set<string>()
  let labelEnd = 0
  for (const [position, { 0: word, 1: name, 2: quoted = '', index }] of tokens.entries()) {
    if (index < labelEnd) continue
    if (name !== undefined) terms.add(toSearchText([name + quoted.replaceAll('""', '"')]))
    else if (LABEL_START.test(word)) {
      const readings = tokens
        .slice(position + 1)
        .map((last) => text.slice(index, last.index + last[0].length))
      const label = readings.findLast(hasLabel) ?? word
      terms.add(toSearchText([label]))
      labelEnd = index + label.length
    } else terms.add(word)
  }
  return [...terms]
}

export function isLabelTerm(term: string): boolean {
  return term.startsWith('\n')
}

/** Like `parseSearch`, for a list whose whole query is a single term. */
export function parseSearchTerm(query: string): string {
  const [term, ...others] = parseSearch(query, () => true)
  return term !== undefined && isLabelTerm(term) && others.length === 0 ? term : query.toLowerCase()
}

/** Returns the query that matches only this label, whichever other labels exist. */
export function formatLabelQuery(label: string): string {
  const [name, value = ''] = label.split(/=(.*)/s)
  return /^[^\s"]+$/.test(value) ? label : `${name}="${value.replaceAll('"', '""')}"`
}
