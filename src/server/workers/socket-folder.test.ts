import { rmSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { makeSocketFolder } from './socket-folder.ts'

const UNUSABLE = [
  ['/no/such/folder', 'ENOENT'],
  ['/dev/null', 'ENOTDIR'],
  [`/tmp${'/.'.repeat(40)}`, 'too long for a socket'],
]

test.each(UNUSABLE)('makeSocketFolder: skips %s and uses the next candidate', async (place) => {
  const folder = await makeSocketFolder([place, '/tmp'])
  onTestFinished(() => rmSync(folder, { recursive: true }))
  expect(dirname(folder)).toBe('/tmp')
  expect(statSync(folder).mode & 0o777).toBe(0o700)
})

test.each(UNUSABLE)('makeSocketFolder: given only %s, fails and suggests a fix', async (place, cause) => {
  await expect(makeSocketFolder([place])).rejects.toThrow(`${place} (${cause}); set TMPDIR`)
})
