import { expect, test } from 'vitest'
import { soleHook } from './feature.ts'

const guardFor = () => undefined

test("getExclusiveHook: returns the provider's hook and ignores features that lack it or are disabled", () => {
  expect(soleHook([{}, { guardFor }, { guardFor: undefined }], 'guardFor')).toBe(guardFor)
  expect(soleHook([{ guardFor }], 'adminLogin')).toBe(undefined)
})

test('getExclusiveHook: throws if two features provide the same hook', () => {
  expect(() => soleHook([{ guardFor }, { guardFor }], 'guardFor')).toThrow('provides guardFor')
})
