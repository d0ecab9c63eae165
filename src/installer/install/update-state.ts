import { hash } from 'node:crypto'
import { rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseUpdateFailure } from '#core/protocol/update-status.ts'
import { BUCKET_COUNT, getFallbackStatusPath, type UpdateStatus } from '#core/protocol/updates.ts'
import { shapeValidator, tryParseJson } from '#std/shape.ts'
import { isNewerVersion } from '#io/release/version-order.ts'
import { getSlots } from './installation.ts'
import { commandStep, fileStep, LOCAL_MACHINE, type Machine } from './machine.ts'
import { hashProgram, readPreviousBuild, readProbation } from './previous-program.ts'
import { getInstanceName, type ServiceNames } from './service-names.ts'
import { applySteps } from './systemd.ts'
import { listFingerprints, readUpdateSettings } from './update-settings.ts'

/** What the updater remembers between runs. It shares a file with the agent's UpdateStatus. */
export interface UpdateState extends Pick<
  UpdateStatus,
  'failure' | 'check_error' | 'failed_checks' | 'rollback_error'
> {
  /** The version that has already waited one check for the agent to connect. */
  readonly deferred?: string | undefined
  /** How many of its tries the offer with this version and attempt has used. */
  readonly tries?:
    | { readonly version: string; readonly attempt: number; readonly count: number }
    | undefined
  /** How often the device has tried to carry out a rollback statement with this expiry. */
  readonly rollback_tries?: { readonly exp: number; readonly count: number } | undefined
}

export function getUpdatePaths(
  names: ServiceNames,
): Readonly<Record<'directory' | 'status' | 'fallback' | 'downloads', string>> {
  const directory = `/var/lib/piko-update-${getInstanceName(names)}`
  const status = join(directory, 'status.json')
  return {
    directory,
    status,
    fallback: getFallbackStatusPath(status),
    downloads: join(directory, 'downloads'),
  }
}

/** Is computed at each run, so that machines cloned from one image get different buckets. */
export function computeBucket(machineId: string, unit: string): number {
  return hash('sha256', `${machineId.trim()} ${unit}`, 'buffer').readUInt32BE() % BUCKET_COUNT
}

export function readBucket({ unit }: ServiceNames, machine: Machine): number {
  return computeBucket(String(machine.read('/etc/machine-id') ?? ''), unit)
}

const stateShape = shapeValidator({
  failure: 'object?',
  tries: 'object?',
  deferred: 'text?',
  check_error: 'text?',
  failed_checks: 'integer?',
  rollback_error: 'text?',
  rollback_tries: 'object?',
  build: 'object?',
})
const triesShape = shapeValidator({ version: 'text', attempt: 'integer', count: 'integer' })
const rollbackTriesShape = shapeValidator({ exp: 'integer', count: 'integer' })

/** Reads what still applies with `installedVersion` installed. Ignores a damaged file. */
export function readUpdateState(
  names: ServiceNames,
  installedVersion: string,
  machine: Machine,
): UpdateState {
  const state = stateShape(tryParseJson(readStatusFile(names, machine)))
  const isSameVersion = state?.build?.['version'] === installedVersion
  // What was recorded about a version after its installation concerns its Node.js.
  const applies = (version = ''): boolean =>
    version === installedVersion ? isSameVersion : isNewerVersion(version, installedVersion)
  const [failure, tries] = [parseUpdateFailure(state?.failure), triesShape(state?.tries)]
  return {
    failure: applies(failure?.version) ? failure : undefined,
    deferred: applies(state?.deferred) ? state?.deferred : undefined,
    tries: applies(tries?.version) ? tries : undefined,
    check_error: state?.check_error,
    failed_checks: state?.failed_checks,
    ...(isSameVersion && {
      rollback_error: state.rollback_error,
      rollback_tries: rollbackTriesShape(state.rollback_tries),
    }),
  }
}

/** Changes the state, and publishes it with the status of the slot that is committed now. */
export function saveUpdateState(names: ServiceNames, changes: UpdateState = {}): void {
  const slot = getSlots(names, LOCAL_MACHINE).active
  const settings = readUpdateSettings(slot, LOCAL_MACHINE)
  if (settings === undefined) return
  const { version, group } = settings
  const status: UpdateStatus & UpdateState = {
    group,
    bucket: readBucket(names, LOCAL_MACHINE),
    keys: listFingerprints(settings),
    build: { version, sha256: hashProgram(join(slot.programDir, 'piko')) },
    previous: readPreviousBuild(slot, LOCAL_MACHINE),
    on_probation: readProbation(slot, Date.now(), LOCAL_MACHINE) && true,
    ...readUpdateState(names, version, LOCAL_MACHINE),
    ...changes,
  }
  writeStatusFile(names, `${JSON.stringify(status)}\n`)
}

function readStatusFile(names: ServiceNames, machine: Machine): string {
  const { status, fallback } = getUpdatePaths(names)
  return String(machine.read(fallback) ?? machine.read(status))
}

function writeStatusFile(names: ServiceNames, text: string): void {
  const { status, fallback } = getUpdatePaths(names)
  try {
    if (String(LOCAL_MACHINE.read(status)) !== text) applySteps([fileStep(status, text)])
    rmSync(fallback, { force: true })
  } catch {
    // The disk is full or read-only, and the server must still learn why updates fail.
    applySteps([commandStep('mkdir', '-p', dirname(fallback)), fileStep(fallback, text)])
  }
}
