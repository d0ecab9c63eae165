import { existsSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { mutate } from '../mutants/mutant.ts'
import { MUTANTS } from '../mutants/mutants.ts'

/** `npm run mutants` runs the mutants. This test only checks that each can still be applied. */
test.each(MUTANTS)('mutants: $name can be applied to $file', (mutant) => {
  const source = readFileSync(mutant.file, 'utf8')
  expect(mutate(source, mutant)).not.toBe(source)
  expect(mutant.tests.filter((path) => !existsSync(path))).toEqual([])
  expect(mutant.tests).not.toEqual([])
})

test('mutants: every mutant has a unique name', () => {
  expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length)
})

test('mutants: a search string that does not match exactly once is an error', () => {
  const mutant = { name: 'f', file: 'x.ts', search: 'a', replace: 'b', why: '', tests: [] }
  expect(mutate('cat', mutant)).toBe('cbt')
  expect(() => mutate('data', mutant)).toThrow('f: its search text matches 2')
  expect(() => mutate('dot', mutant)).toThrow('matches 0 times in x.ts')
})
