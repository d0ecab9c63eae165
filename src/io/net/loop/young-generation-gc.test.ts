import { expect, test } from 'vitest'
import { YoungGenerationGc } from './young-generation-gc.ts'

const MEBIBYTE = 1024 * 1024

/** Allocates garbage 1 MiB at a time, and returns how many MiB remain uncollected. */
function churn(youngGc: YoungGenerationGc): number {
  const before = process.memoryUsage().arrayBuffers
  for (let i = 0; i < 48; i++) {
    Buffer.allocUnsafeSlow(MEBIBYTE)
    youngGc.add(MEBIBYTE)
  }
  return (process.memoryUsage().arrayBuffers - before) / MEBIBYTE
}

test('unreferenced buffers are garbage-collected before they accumulate', () => {
  expect(churn(YoungGenerationGc.enable())).toBeLessThan(32)
})
