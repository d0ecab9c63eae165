import { rmSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { createSocketDir } from './socket-dir.ts'

const UNUSABLE = [
  ['/no/such/folder', 'ENOENT'],
  ['/dev/null', 'ENOTDIR'],
  [`/tmp${'/.'.repeat(40)}`, 'path too long for a socket'],
]

test.each(UNUSABLE)('createSocketDir: skips %s and uses the next candidate', async (place) => {
  const folder = await createSocketDir([place, '/tmp'])
  onTestFinished(() => rmSync(folder, { recursive: true }))
  expect(dirname(folder)).toBe('/tmp')
  expect(statSync(folder).mode & 0o777).toBe(0o700)
})

test.each(UNUSABLE)(
  'createSocketDir: given only %s, fails and suggests a fix',
  async (place, cause) => {
    await expect(createSocketDir([place])).rejects.toThrow(`${place} (${cause}); set TMPDIR`)
  },
)
