import { expect, test } from 'vitest'
import { bytesText, countOf, latencyText, numberText, shareText, spanText } from './quantities.ts'

test.each([
  [countOf(1, 'tunnel'), '1 tunnel'],
  [countOf(10_000, 'tunnel'), '10,000 tunnels'],
  [countOf(2, 'address', 'addresses'), '2 addresses'],
  [numberText(0), '0'],
  [numberText(0.254), '0.25'],
  [numberText(0.999), '1.0'],
  [numberText(9.96), '10'],
  [shareText(0), '0 %'],
  [shareText(0.000_01), '< 0.1 %'],
  [shareText(0.012), '1.2 %'],
  [shareText(1), '100 %'],
  [bytesText(0), '0 B'],
  [bytesText(999), '999 B'],
  [bytesText(1_000), '1.0 KiB'],
  [bytesText(1024 ** 3 * 2.5), '2.5 GiB'],
  [latencyText(0.04), '0.0 ms'],
  [latencyText(42.4), '42 ms'],
  [latencyText(1_234), '1.2 s'],
  [latencyText(180_000), '3 min'],
  [spanText(-5), '0 s'],
  [spanText(59_999), '59 s'],
  [spanText(4_800_000), '1 h 20 min'],
  [spanText(86_400_000 * 12.5), '12 d'],
])('formats a quantity as %s', (text, expected) => {
  expect(text).toBe(expected)
})
