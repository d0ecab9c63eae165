import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'

/** An empty folder for `state_dir`; it is gone with the test. */
export function makeStateDir(): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-state-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}
