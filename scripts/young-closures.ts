import { parse } from 'acorn'
import { simple } from 'acorn-walk'

/**
 * Rewrites `a.b = () => {}` to the equivalent `a.b = (0, () => {})` in an ES module.
 *
 * V8 treats a function literal that is assigned to a property as a method, and unoptimized code
 * allocates it in the old generation. Every class field that holds a function compiles to such an
 * assignment. The function then keeps its instance, and so a whole request, alive until a full GC.
 * V8 may conclude that requests are long-lived and pretenure them for good, which costs a node 10 %
 * more CPU time and 40 MB.
 */
export function keepClosuresYoung(code: string): string {
  const insertions: { offset: number; text: string }[] = []
  simple(parse(code, { ecmaVersion: 'latest', sourceType: 'module' }), {
    AssignmentExpression({ left, right }) {
      if (left.type !== 'MemberExpression' || right.type !== 'ArrowFunctionExpression') return
      insertions.push({ offset: right.start, text: '(0,' }, { offset: right.end, text: ')' })
    },
  })
  let result = ''
  let copiedOffset = 0
  for (const { offset, text } of insertions.toSorted((a, b) => a.offset - b.offset)) {
    result += code.slice(copiedOffset, offset) + text
    copiedOffset = offset
  }
  return result + code.slice(copiedOffset)
}
