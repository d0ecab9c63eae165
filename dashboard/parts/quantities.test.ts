import { expect, test } from 'vitest'
import { formatBytes } from '#std/format-bytes.ts'
import {
  pluralize,
  formatLatency,
  formatNumber,
  formatPercent,
  formatDuration,
} from './quantities.ts'

test.each([
  [pluralize(1, 'tunnel'), '1 tunnel'],
  [pluralize(10_000, 'tunnel'), '10,000 tunnels'],
  [pluralize(2, 'address', 'addresses'), '2 addresses'],
  [formatNumber(0), '0'],
  [formatNumber(0.254), '0.25'],
  [formatNumber(0.999), '1.0'],
  [formatNumber(9.96), '10'],
  [formatPercent(0), '0 %'],
  [formatPercent(0.000_01), '< 0.1 %'],
  [formatPercent(0.012), '1.2 %'],
  [formatPercent(1), '100 %'],
  [formatBytes(0), '0 B'],
  [formatBytes(999), '999 B'],
  [formatBytes(1_000), '1.0 KiB'],
  [formatBytes(1024 ** 3 * 2.5), '2.5 GiB'],
  [formatLatency(0.04), '0.0 ms'],
  [formatLatency(42.4), '42 ms'],
  [formatLatency(1_234), '1.2 s'],
  [formatLatency(180_000), '3 min'],
  [formatDuration(-5), '0 s'],
  [formatDuration(59_999), '59 s'],
  [formatDuration(4_800_000), '1 h 20 min'],
  [formatDuration(86_400_000 * 12.5), '12 d'],
])('formats a quantity as %s', (text, expected) => {
  expect(text).toBe(expected)
})
