import fc from 'fast-check'
import { expect, test } from 'vitest'
import { expandEnv } from './expand-env.ts'

const env = { HOST: 'node-1', EMPTY: '', DOLLAR: 'a$HOST', _x1: 'under', UNSET: undefined }

test.each([
  ['plain', 'plain'],
  ['$HOST', 'node-1'],
  ['${HOST}', 'node-1'],
  ['${HOST}:8000', 'node-1:8000'],
  ['$HOST-a.$_x1/', 'node-1-a.under/'],
  ['$HOSTS', ''],
  ['${MISSING}', ''],
  ['${UNSET}', ''],
  ['${MISSING:fallback}', 'fallback'],
  ['${EMPTY:fallback}', 'fallback'],
  ['${HOST:fallback}', 'node-1'],
  ['${MISSING:}', ''],
  ['${MISSING:http://a:80}', 'http://a:80'],
  ['${MISSING:$HOST}', '$HOST'],
  ['${DOLLAR}', 'a$HOST'],
  ['pa$$word', 'pa$word'],
  ['$${HOST}', '${HOST}'],
  ['5$', '5$'],
  ['$5 $-', '$5 $-'],
  ['$constructor', ''],
  ['${__proto__:safe}', 'safe'],
  ['${MISSING:-fallback}', 'fallback'],
  ['${EMPTY:-fallback}', 'fallback'],
  ['${HOST:-fallback}', 'node-1'],
  ['${MISSING:--1}', '-1'],
  ['a${MISSING:-}b', 'ab'],
  ['${MISSING:-$HOST}', 'node-1'],
  ['${MISSING:-${EMPTY:-${HOST}}}:80', 'node-1:80'],
  ['${HOST:-${MISSING:?unused}}', 'node-1'],
  ['${MISSING:-$${}', '${'],
  ['${HOST:?set it}', 'node-1'],
])('%s expands to %s', (written, text) => {
  expect(expandEnv(written, env)).toMatchObject({ text })
})

test.each([
  ['${HOST', 'has a ${ with no valid variable name or no closing brace'],
  ['${}', 'has a ${ with no valid variable name or no closing brace'],
  ['${1ST}', 'has a ${ with no valid variable name or no closing brace'],
  ['${A B}', 'has a ${ with no valid variable name or no closing brace'],
  ['${MISSING:-${HOST}', 'has a ${ with no valid variable name or no closing brace'],
  ['${MISSING:?set it}', 'requires the variable MISSING, which is empty or not set: set it'],
  ['${EMPTY:?}', 'requires the variable EMPTY, which is empty or not set'],
  ['${EMPTY:-${UNSET:?}}', 'requires the variable UNSET, which is empty or not set'],
  ['${HOST:+other}', 'uses ${HOST:+…}, which is not supported'],
  ['${HOST:=other}', 'uses ${HOST:=…}, which is not supported'],
  [
    '${MISSING:${HOST}}',
    'has a variable in the default for MISSING; use ${MISSING:-…} to nest variables',
  ],
  ['${A:-'.repeat(10_000) + '}'.repeat(10_000), 'has more than 10 nested defaults'],
])('a malformed variable reference is rejected (case %#)', (written, refused) => {
  expect(expandEnv(written, env)).toEqual({ refused })
})

/** Characters that a careless expansion would treat specially. */
const awkward = fc.constantFrom(...Array.from('$${}:aZ_0 \n\\&`é😀\0'))

test("a variable's value is inserted without further expansion", () => {
  fc.assert(
    fc.property(fc.string({ minLength: 1, unit: awkward }), (value) => {
      expect(expandEnv('<${VALUE}>', { VALUE: value })).toMatchObject({ text: `<${value}>` })
      expect(expandEnv('$VALUE', { VALUE: value })).toMatchObject({ text: value })
    }),
  )
})

test('a string without dollar signs is unchanged', () => {
  const plain = fc.string({ unit: awkward }).map((value) => value.replaceAll('$', ''))
  fc.assert(
    fc.property(plain, (value) => {
      expect(expandEnv(value, env)).toEqual({ text: value })
    }),
  )
})
