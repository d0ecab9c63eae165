export type Environment = Readonly<Record<string, string | undefined>>

/** The expanded value, or an error phrase to append to the setting's name. */
export type Expansion = ExpandedText | { readonly refused: string }

interface ExpandedText {
  readonly text: string
  /**
   * The name of the first variable that was unset, empty or only whitespace. Variables written as
   * `${VAR:}` may be empty and do not count.
   */
  readonly missing?: string | undefined
}

/**
 * Expands the environment variables in one value. Variable values are not expanded recursively.
 *
 *     syntax              result if VAR is empty or unset
 *     $VAR  ${VAR}        an empty string
 *     ${VAR:default}      the literal default, as in the Go Piko
 *     ${VAR:-default}     the default with its variables expanded, as in a shell
 *     ${VAR:?message}     an error with the message, as in a shell
 *
 * `$$` is a literal dollar sign. A dollar sign before anything else is left as is.
 */
export function expandEnv(input: string, env: Environment, depth = 0): Expansion {
  if (depth > DEPTH_MAX) return { refused: `has more than ${DEPTH_MAX} nested defaults` }
  const referencePattern = /\$\$|\$([A-Za-z_]\w*)|\$\{/g
  let text = ''
  let missingVariable: string | undefined
  let offset = 0
  for (
    let match = referencePattern.exec(input);
    match !== null;
    match = referencePattern.exec(input)
  ) {
    const [reference, bareName] = match
    text += input.slice(offset, match.index)
    offset = referencePattern.lastIndex
    if (reference !== '${') {
      const value = bareName === undefined ? '$' : getVariable(bareName, env)
      if (value.trim() === '') missingVariable ??= bareName
      text += value
      continue
    }
    const end = findClosingBrace(input, offset)
    const part =
      end === undefined ? MALFORMED_ERROR : expandBraced(input.slice(offset, end), env, depth)
    if ('refused' in part) return part
    text += part.text
    missingVariable ??= part.missing
    offset = referencePattern.lastIndex = (end as number) + 1
  }
  return { text: text + input.slice(offset), missing: missingVariable }
}

/**
 * Finds an unexpanded variable reference: the first `${VAR}` or `${VAR:default}`, or a whole value
 * like `$VAR`. The result omits the default, which may be a secret. A reference left in a secret is
 * an error, because its literal text would become the secret.
 */
export function findUnexpandedVariable(text: string): string | undefined {
  return /\$\{[A-Za-z_]\w*(?::[^}]*)?\}|^\$[A-Z_][A-Z\d_]*$/.exec(text)?.[0].replace(/:.+/s, ':…}')
}

const DEPTH_MAX = 10
const BRACED_PATTERN = /^([A-Za-z_]\w*)(?::([-?+=]?)([\s\S]*))?$/
const MALFORMED_ERROR = { refused: 'has a ${ with no valid variable name or no closing brace' }

/** Expands one `${…}` reference. `expression` is the text between the braces. */
function expandBraced(expression: string, env: Environment, depth: number): Expansion {
  const [, name, operator = '', operand = ''] = BRACED_PATTERN.exec(expression) ?? []
  if (name === undefined) return MALFORMED_ERROR
  if (operator === '+' || operator === '=') {
    return { refused: `uses \${${name}:${operator}…}, which is not supported` }
  }
  if (operator === '' && operand.includes('${')) {
    return {
      refused: `has a variable in the default for ${name}; use \${${name}:-…} to nest variables`,
    }
  }
  const value = getVariable(name, env)
  if (value !== '' || operator === '') {
    const isMissing = value === '' ? expression === name : value.trim() === ''
    return { text: value || operand, missing: isMissing ? name : undefined }
  }
  if (operator === '?') {
    const message = operand === '' ? '' : `: ${operand}`
    return { refused: `requires the variable ${name}, which is empty or not set${message}` }
  }
  const fallback = expandEnv(operand, env, depth + 1)
  if ('refused' in fallback || fallback.text !== '') return fallback
  return { text: '', missing: operand === '' || fallback.missing !== undefined ? name : undefined }
}

/** Returns the index of the `}` that closes the `${` before `start`. */
function findClosingBrace(text: string, start: number): number | undefined {
  const delimiterPattern = /\$\$|\$\{|\}/g
  delimiterPattern.lastIndex = start
  let depth = 1
  for (
    let delimiter = delimiterPattern.exec(text);
    delimiter !== null;
    delimiter = delimiterPattern.exec(text)
  ) {
    if (delimiter[0] === '${') depth += 1
    else if (delimiter[0] === '}' && --depth === 0) return delimiter.index
  }
  return undefined
}

/**
 * Returns an environment variable, or '' if it is unset. Ignores inherited properties, so that
 * `$constructor` counts as unset.
 */
function getVariable(name: string, env: Environment): string {
  return Object.hasOwn(env, name) ? (env[name] ?? '') : ''
}
