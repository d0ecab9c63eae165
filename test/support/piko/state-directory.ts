import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'

/** Creates an empty directory for `state_dir`. Removed after the test. */
export function makeStateDir(): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-state-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}
