import { expect, test } from 'vitest'
import { getExclusiveHook } from './feature.ts'

const guardFor = () => undefined

test("getExclusiveHook: returns the provider's hook and ignores features that lack it or are disabled", () => {
  expect(getExclusiveHook([{}, { guardFor }, { guardFor: undefined }], 'guardFor')).toBe(guardFor)
  expect(getExclusiveHook([{ guardFor }], 'adminLogin')).toBe(undefined)
})

test('getExclusiveHook: throws if two features provide the same hook', () => {
  expect(() => getExclusiveHook([{ guardFor }, { guardFor }], 'guardFor')).toThrow(
    'may provide the hook guardFor',
  )
})
