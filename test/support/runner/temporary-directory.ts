import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

// Before and after a test run: all temporary files are made in one folder, which is removed in the
// end, whatever became of the processes that made them.

let folder = ''

export function setup(): void {
  folder = mkdtempSync(join(tmpdir(), 'piko-tests-'))
  // PostgreSQL runs as another user.
  chmodSync(folder, 0o755)
  process.env['TMPDIR'] = folder
}

export function teardown(): void {
  rmSync(folder, { recursive: true, force: true })
}
