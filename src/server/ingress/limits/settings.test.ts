import { expect, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { resolveBufferedBytesMax, limitsSection } from './settings.ts'

const MIB = 2 ** 20

test.each([
  [[], Infinity, 512],
  [[], 4_096, 512],
  [[], 512, 128],
  [['--max-buffered-bytes=auto'], 128, 32],
  [['--max-buffered-bytes=512MiB'], 128, 512],
])('limits.max_buffered_bytes: %j in a container of %d MiB is %d MiB', (argv, memory, mib) => {
  const { maxBufferedBytes } = loadConfig(limitsSection, { argv })
  expect(resolveBufferedBytesMax(maxBufferedBytes, memory * MIB)).toBe(mib * MIB)
})

test('limits.max_buffered_bytes: 0 is not treated as "auto"', () => {
  expect(() => loadConfig(limitsSection, { argv: ['--max-buffered-bytes=0'] })).toThrow('1MiB')
})
