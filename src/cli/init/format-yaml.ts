import { stringify } from 'yaml'

/** A YAML mapping. Entries that are undefined, and mappings without entries, are left out. */
export interface Mapping {
  readonly [key: string]: Value | Commented
}

type Value = Mapping | readonly unknown[] | string | number | boolean | undefined

/** A value with comments around its entry. */
class Commented {
  readonly value: Value
  readonly above: string
  readonly below: string

  constructor(above: string, value: Value, below: string) {
    this.value = value
    this.above = above
    this.below = below
  }
}

export function comment(above: string, value: Value, below = ''): Commented {
  return new Commented(above, value, below)
}

/** Formats a file that starts with a comment and has blank lines between its top-level entries. */
export function formatYaml(header: string, mapping: Mapping): string {
  return [formatComment(header), ...formatEntries(mapping)].join('\n')
}

function formatEntries(mapping: Mapping): string[] {
  return Object.entries(mapping).flatMap(([key, entry]) => {
    const { above, value, below } = entry instanceof Commented ? entry : comment('', entry)
    const text = formatEntry(key, value)
    return text === '' ? [] : [formatComment(above) + text + formatComment(below)]
  })
}

function formatEntry(key: string, value: Value): string {
  if (value === undefined) return ''
  if (typeof value !== 'object' || Array.isArray(value)) {
    // Helm reads YAML 1.1, in which strings such as "on" and "53:53" need quotes.
    return stringify(
      { [key]: value },
      { lineWidth: 0, doubleQuotedAsJSON: true, compat: 'yaml-1.1' },
    )
  }
  const body = formatEntries(value as Mapping).join('')
  return body && `${key}:\n${body.replaceAll(/[^\n]+/g, '  $&')}`
}

function formatComment(text: string): string {
  return text && `${text.replaceAll(/^/gm, '# ')}\n`
}
