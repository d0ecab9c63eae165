import { expect, test } from 'vitest'
import { keepClosuresYoung } from '../../scripts/young-closures.ts'

test.each([
  ['this.a=()=>{},b()', 'this.a=(0,()=>{}),b()'],
  ['a[b]??=async c=>({c})', 'a[b]??=(0,async c=>({c}))'],
  ['"😀";a.b=()=>c.d=()=>1', '"😀";a.b=(0,()=>c.d=(0,()=>1))'],
])('a function that is assigned to a property is wrapped: %s', (code, expected) => {
  expect(keepClosuresYoung(code)).toBe(expected)
})

test.each(['a=()=>{}', 'a={b:()=>{}}', 'a.b=c', 'a.b="c.d=()=>{}"'])(
  'other code is unchanged, so functions keep their names: %s',
  (code) => expect(keepClosuresYoung(code)).toBe(code),
)
