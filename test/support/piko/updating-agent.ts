import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { UPDATE_STATUS_VARIABLE } from '#core/protocol/updates.ts'
import { VERSION } from '#std/version.ts'
import { BUNDLE, RunningProgram } from './running-program.ts'
import { makeStateDir } from './state-directory.ts'

export const STATUS = { group: 'canary', bucket: 7, keys: ['0123456789abcdef'] }
/** The status of a device that has updated to this version. */
export const UPDATED = {
  ...STATUS,
  build: { version: VERSION, sha256: 'a'.repeat(64) },
  previous: { version: '0.9.0', sha256: 'b'.repeat(64) },
}
export const FAILURE = {
  version: '9.0.0',
  attempt: 0,
  reason: 'not-connected',
  message: 'the new version did not connect – rolled back',
}

/** Starts an agent with an update status file, which `report` replaces as the updater does. */
export function startUpdatingAgent(
  name: string,
  flags: readonly string[],
  status?: object,
  bundle = BUNDLE,
) {
  const path = join(makeStateDir(), 'status.json')
  const report = (json: object) => {
    writeFileSync(`${path}.new`, JSON.stringify(json))
    renameSync(`${path}.new`, path)
  }
  if (status !== undefined) report(status)
  const args = [bundle, 'agent', 'http', name, '1', `--connect.name=${name}`, ...flags]
  return { program: new RunningProgram(args, { [UPDATE_STATUS_VARIABLE]: path }), path, report }
}
