import { expect, test } from 'vitest'
import { buildPages } from '../scripts/build-pages.ts'

const BYTES_MAX = 80_000

test.each(['dashboard', 'agent'] as const)(
  '%s: the gzipped files total less than 80 KB',
  async (name) => {
    const { pages } = await buildPages()
    const files = pages[name]
    const sizes = Object.values(files).map(({ gzip }) => Buffer.from(gzip, 'base64').length)
    expect(sizes.reduce((sum, size) => sum + size, 0)).toBeLessThan(BYTES_MAX)
  },
)
