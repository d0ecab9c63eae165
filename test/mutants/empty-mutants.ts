import type { Mutant } from './mutant.ts'

/** Mutants by which a restriction is empty, or matches nothing. */
export const EMPTY_MUTANTS: readonly Mutant[] = [
  {
    name: 'empty-flag-accepted',
    file: 'src/io/config/read/empty-values.ts',
    search: 'flags.filter(({ text }) => EMPTY_LIST_PATTERN.test(text))',
    replace: "flags.filter(({ text }) => text === '')",
    why: 'A rule with --networks , admits every address.',
    tests: ['test/contracts/empty-values.test.ts'],
  },
  {
    name: 'any-rule-counts-as-printed',
    file: 'src/io/config/read/resolver.ts',
    search: 'printedKeys?.every(',
    replace: 'printedKeys?.some(',
    why: 'A rule with networks: [] admits every address.',
    tests: ['src/server/features/access/rule-records.test.ts'],
  },
  {
    name: 'pattern-loses-its-variable',
    file: 'src/io/config/read/value-reader.ts',
    search: " || rest.includes('*')",
    replace: '',
    why: 'A mapping with an unset variable before * permits all endpoints.',
    tests: ['test/contracts/empty-values.test.ts'],
  },
  {
    name: 'api-takes-blank-restriction',
    file: 'src/server/admin/api/validate-value.ts',
    search: "value.trim() === ''",
    replace: 'false',
    why: 'A revocation with an empty tenant hits all tenants.',
    tests: ['test/contracts/empty-values.test.ts'],
  },
  {
    name: 'invalid-rule-closes-nothing',
    file: 'src/server/features/access/rule-records.ts',
    search: '[literalScope, ...intendedEndpoints]',
    replace: '[literalScope]',
    why: 'A stored rule for a list of endpoints leaves them open.',
    tests: ['src/server/features/access/rule-records.test.ts'],
  },
  {
    name: 'invalid-rule-opens-its-own-id',
    file: 'src/server/features/access/rule-records.ts',
    search: '[literalScope, ...intendedEndpoints]',
    replace: 'intendedEndpoints',
    why: 'An endpoint with a comma in its id loses its stored rule.',
    tests: ['src/server/features/access/rule-records.test.ts'],
  },
]
