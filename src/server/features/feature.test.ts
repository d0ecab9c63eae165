import { expect, test } from 'vitest'
import { soleHook } from './feature.ts'

const guardFor = () => undefined

test('soleHook: is that of its provider, beside features that have none or are off', () => {
  expect(soleHook([{}, { guardFor }, { guardFor: undefined }], 'guardFor')).toBe(guardFor)
  expect(soleHook([{ guardFor }], 'adminLogin')).toBe(undefined)
})

test('soleHook: a second provider is a mistake of the program', () => {
  expect(() => soleHook([{ guardFor }, { guardFor }], 'guardFor')).toThrow('provides guardFor')
})
