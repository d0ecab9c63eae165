/**
 * A string with placeholders, used both to extract values from a claim and to substitute them into
 * a permission.
 *
 *     system:serviceaccount:{ns}:{name}      literals  'system:serviceaccount:'  ':'  ''
 *     {ns}--*                                literals  ''  '--'  (isPrefix: true)
 */
export interface ClaimTemplate {
  /** The strings before, between and after the placeholders. One element longer than `names`. */
  readonly literals: readonly string[]
  readonly names: readonly string[]
  /** Whether the template ends in `*`. The `*` is not part of `literals`. */
  readonly isPrefix: boolean
}

/** Placeholder values by name. */
export type PlaceholderValues = ReadonlyMap<string, string>

/**
 * Matches a valid placeholder value. Excludes wildcards and the delimiters used in route keys,
 * paths and subjects.
 */
const VALUE_PATTERN = /^[\w.-]{1,253}$/

export function parseTemplate(text: string): ClaimTemplate {
  const isPrefix = text.endsWith('*')
  const parts = (isPrefix ? text.slice(0, -1) : text).split(/\{(\w+)\}/)
  return {
    literals: parts.filter((_, index) => index % 2 === 0),
    names: parts.filter((_, index) => index % 2 === 1),
    isPrefix,
  }
}

/** Validates a template. Returns an error phrase to append to the template text, or undefined. */
export function validateTemplate(template: ClaimTemplate): string | undefined {
  if (template.literals.some((literal) => /[{}]/.test(literal))) {
    return 'has a brace that is not part of a placeholder such as {name}'
  }
  if (getSeparators(template).includes('')) {
    return 'needs a separator between a placeholder and the next placeholder or *'
  }
  return undefined
}

/** Returns the literals that separate a placeholder from the next placeholder or `*`. */
export function getSeparators({ literals, isPrefix }: ClaimTemplate): readonly string[] {
  return literals.slice(1, isPrefix ? undefined : -1)
}

/**
 * Whether a value can be parsed unambiguously next to these separators. It must not contain or
 * partially overlap a separator: with `--`, both (`a-`, `b`) and (`a`, `-b`) would produce `a---b`.
 */
export function isUnambiguous(value: string, separators: readonly string[]): boolean {
  return separators.every(
    (separator) =>
      (value + separator).indexOf(separator) === value.length &&
      (separator + value).lastIndexOf(separator) === 0,
  )
}

/**
 * Matches `text` against the template and returns `boundValues` plus the captured values. Returns
 * undefined if the text does not match or conflicts with an already bound value.
 */
export function matchTemplate(
  template: ClaimTemplate,
  text: string,
  boundValues: PlaceholderValues,
): PlaceholderValues | undefined {
  const { literals, names, isPrefix } = template
  const [firstLiteral = '', ...otherLiterals] = literals
  if (!text.startsWith(firstLiteral)) return undefined
  const separators = getSeparators(template)
  const values = new Map(boundValues)
  let offset = firstLiteral.length
  for (const [index, name] of names.entries()) {
    const literal = otherLiterals[index] ?? ''
    const end =
      index < separators.length ? text.indexOf(literal, offset) : text.length - literal.length
    if (end < offset || !text.startsWith(literal, end)) return undefined
    const value = text.slice(offset, end)
    if (!VALUE_PATTERN.test(value) || !isUnambiguous(value, separators)) return undefined
    if ((values.get(name) ?? value) !== value) return undefined
    values.set(name, value)
    offset = end + literal.length
  }
  return isPrefix || offset === text.length ? values : undefined
}

export function fillTemplate(
  { literals, names, isPrefix }: ClaimTemplate,
  values: PlaceholderValues,
): string {
  const filledText = String.raw({ raw: literals }, ...names.map((name) => values.get(name)))
  return isPrefix ? `${filledText}*` : filledText
}
