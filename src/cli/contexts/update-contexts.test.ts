import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import * as atomicWrite from '#io/files/atomic-write.ts'
import { readContexts } from './context-file.ts'
import { updateContexts } from './update-contexts.ts'

test('updateContexts: on Windows, a change is saved once a reader has closed the file', async () => {
  const env = { XDG_CONFIG_HOME: mkdtempSync(join(tmpdir(), 'piko-')) }
  onTestFinished(() => {
    vi.restoreAllMocks()
    rmSync(env.XDG_CONFIG_HOME, { recursive: true })
  })
  const write = vi.spyOn(atomicWrite, 'writeAtomicallySync')
  await updateContexts(env, () => {
    write.mockImplementationOnce(() => {
      vi.spyOn(process, 'platform', 'get').mockReturnValueOnce('win32')
      throw Object.assign(new Error('in use'), { code: 'EPERM' })
    })
    return { current: 'a', contexts: [{ name: 'a' }] }
  })
  expect(write).toHaveBeenCalledTimes(2)
  expect(readContexts(env).current).toBe('a')
})
