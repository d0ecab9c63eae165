import { expect, test } from 'vitest'
import { loadConfig } from '../config/read/load-config.ts'
import { section } from '../config/schema/section.ts'
import { labelList } from './label-settings.ts'

const CONFIG = section({ labels: labelList({ help: 'Labels.' }) })

function labels(...argv: readonly string[]): unknown {
  return loadConfig(CONFIG, { argv }).labels
}

test('labelList: parses name=value pairs', () => {
  expect(labels('--labels', 'version=canary,region=')).toEqual([
    ['version', 'canary'],
    ['region', ''],
  ])
  expect(labels('--labels', 'formula=a=b')).toEqual([['formula', 'a=b']])
})

test('labelList: rejects labels that nodes would not accept', () => {
  expect(() => labels('--labels', 'canary')).toThrow('labels is not a valid label')
  expect(() => labels('--labels', 'Version=1')).toThrow('labels is not a valid label')
  expect(() => labels('--labels', `a=${'x'.repeat(65)}`)).toThrow('labels is not a valid label')
  expect(() => labels('--labels', 'a=1,b=2,a=3')).toThrow('duplicate label a')
  const many = Array.from({ length: 17 }, (_, i) => `l${i}=x`).join(',')
  expect(() => labels('--labels', many)).toThrow('at most 16')
})
