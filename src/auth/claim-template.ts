/**
 * A text with placeholders, which takes values out of a claim or puts them into a permission.
 *
 *     system:serviceaccount:{ns}:{name}      literals  'system:serviceaccount:'  ':'  ''
 *     {ns}--*                                literals  ''  '--', and a prefix
 */
export interface ClaimTemplate {
  /** The texts before, between and after the placeholders: one more than `names`. */
  readonly literals: readonly string[]
  readonly names: readonly string[]
  /** It ends in `*`, which is not among the literals. */
  readonly isPrefix: boolean
}

/** The values of placeholders, by name. */
export type Values = ReadonlyMap<string, string>

/** No wildcard, and nothing that separates the parts of a route key, a path or a subject. */
const VALUE = /^[\w.-]{1,253}$/

export function parseTemplate(text: string): ClaimTemplate {
  const isPrefix = text.endsWith('*')
  const parts = (isPrefix ? text.slice(0, -1) : text).split(/\{(\w+)\}/)
  return {
    literals: parts.filter((_, index) => index % 2 === 0),
    names: parts.filter((_, index) => index % 2 === 1),
    isPrefix,
  }
}

/** What is wrong with a template, as the rest of a sentence about it. */
export function templateMistake(template: ClaimTemplate): string | undefined {
  if (template.literals.some((literal) => /[{}]/.test(literal))) {
    return 'has a brace that is not part of a placeholder such as {name}'
  }
  if (separatorsOf(template).includes('')) {
    return 'needs a separator between a placeholder and the next placeholder or *'
  }
  return undefined
}

/** The literals that tell a placeholder's value from what varies after it. */
export function separatorsOf({ literals, isPrefix }: ClaimTemplate): readonly string[] {
  return literals.slice(1, isPrefix ? undefined : -1)
}

/**
 * Whether a value next to these separators can be read in one way only. It may not even overlap
 * with one: `a-` and `b` would give the same `a---b` as `a` and `-b`.
 */
export function standsApart(value: string, separators: readonly string[]): boolean {
  return separators.every(
    (separator) =>
      (value + separator).indexOf(separator) === value.length &&
      (separator + value).lastIndexOf(separator) === 0,
  )
}

/** `known` and the values in `text`; undefined if it does not match, or contradicts `known`. */
export function matchTemplate(
  template: ClaimTemplate,
  text: string,
  known: Values,
): Values | undefined {
  const { literals, names, isPrefix } = template
  const [first = '', ...following] = literals
  if (!text.startsWith(first)) return undefined
  const separators = separatorsOf(template)
  const values = new Map(known)
  let at = first.length
  for (const [index, name] of names.entries()) {
    const literal = following[index] ?? ''
    const end = index < separators.length ? text.indexOf(literal, at) : text.length - literal.length
    if (end < at || !text.startsWith(literal, end)) return undefined
    const value = text.slice(at, end)
    if (!VALUE.test(value) || !standsApart(value, separators)) return undefined
    if ((values.get(name) ?? value) !== value) return undefined
    values.set(name, value)
    at = end + literal.length
  }
  return isPrefix || at === text.length ? values : undefined
}

export function fillTemplate({ literals, names, isPrefix }: ClaimTemplate, values: Values): string {
  const filled = String.raw({ raw: literals }, ...names.map((name) => values.get(name)))
  return isPrefix ? `${filled}*` : filled
}
