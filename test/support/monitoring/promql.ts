import { parser } from '@prometheus-io/lezer-promql'

type SyntaxNode = ReturnType<typeof parser.parse>['topNode']

/** The series that an expression selects in one place. */
export interface Selector {
  /** As written, without range: `up{job="piko"}`. */
  readonly text: string
  readonly metric: string
  /** `job="piko"`, … */
  readonly matchers: readonly string[]
  /** `5m` of `up[5m]`. */
  readonly range: string | undefined
  /** The function that the range is given to. */
  readonly function: string | undefined
}

const SET_OPERATORS = ['And', 'Or', 'Unless']
const COMPARISONS = ['Eql', 'Neq', 'Gtr', 'Lss', 'Gte', 'Lte']

/** Every selector of a PromQL expression; throws when its syntax is wrong. */
export function selectorsOf(expression: string): Selector[] {
  return descendants(parse(expression))
    .filter(({ name }) => name === 'VectorSelector')
    .map((node) => {
      const text = (part: SyntaxNode | null | undefined) =>
        part ? expression.slice(part.from, part.to) : undefined
      const matrix = node.parent?.name === 'MatrixSelector' ? node.parent : undefined
      return {
        text: text(node) as string,
        metric: text(node.getChild('Identifier')) ?? '',
        matchers: descendants(node)
          .filter(({ name }) => name === 'UnquotedLabelMatcher')
          .map((matcher) => text(matcher) as string),
        range: text(matrix?.getChild('DurationExpr')),
        function: text(matrix?.parent?.parent?.getChild('FunctionIdentifier')),
      }
    })
}

/**
 * Returns the operands that an expression compares, which have values even if the comparison is
 * false. For `rate(a[5m]) > 1 and b == 0`, they are `rate(a[5m])` and `b`.
 */
export function comparedBy(expression: string): string[] {
  const compared = (node: SyntaxNode): SyntaxNode[] => {
    const [first, ...others] = childrenOf(node)
    if (node.name === 'ParenExpr' && first !== undefined) return compared(first)
    const operator = others.find(({ name }) => [...SET_OPERATORS, ...COMPARISONS].includes(name))
    const last = others.at(-1)
    if (operator === undefined || first === undefined || last === undefined) return [node]
    return [first, last].flatMap(compared)
  }
  return childrenOf(parse(expression))
    .flatMap(compared)
    .filter((node) => descendants(node).some(({ name }) => name === 'VectorSelector'))
    .map(({ from, to }) => expression.slice(from, to))
}

function parse(expression: string): SyntaxNode {
  const { topNode } = parser.parse(expression)
  const wrong = descendants(topNode).find(({ type }) => type.isError)
  if (wrong !== undefined) {
    throw new Error(`no PromQL from character ${wrong.from + 1} on: ${expression}`)
  }
  return topNode
}

function childrenOf(node: SyntaxNode): SyntaxNode[] {
  const children: SyntaxNode[] = []
  for (let child = node.firstChild; child !== null; child = child.nextSibling) children.push(child)
  return children
}

/** The node itself and everything below it. */
function descendants(node: SyntaxNode): SyntaxNode[] {
  return [node, ...childrenOf(node).flatMap(descendants)]
}
