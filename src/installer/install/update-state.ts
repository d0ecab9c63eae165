import { hash, randomBytes } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseUpdateFailure } from '#core/protocol/update-status.ts'
import { BUCKET_COUNT, type UpdateFailure, type UpdateStatus } from '#core/protocol/updates.ts'
import { shapeValidator, tryParseJson } from '#std/shape.ts'
import { isNewerVersion } from '#io/release/version-order.ts'
import { fileStep, type Machine } from './machine.ts'
import { getInstanceName, type ServiceNames } from './service-names.ts'
import { applySteps } from './systemd.ts'
import { listFingerprints, type UpdateSettings } from './update-settings.ts'

/** The disk space that is set aside so that a full disk can still be reported. */
export const RESERVE_BYTES = 65_536

/** What the updater remembers between runs. It shares a file with the agent's UpdateStatus. */
export interface UpdateState {
  readonly failure?: UpdateFailure | undefined
  /** Why the last check got no offer. */
  readonly check_error?: string | undefined
  /** The version that has already waited one check for the agent to connect. */
  readonly deferred?: string | undefined
  /** How many of its tries the offer with this version and attempt has used. */
  readonly tries?:
    | { readonly version: string; readonly attempt: number; readonly count: number }
    | undefined
}

export function getUpdatePaths(
  names: ServiceNames,
): Readonly<Record<'directory' | 'status' | 'reserve' | 'downloads', string>> {
  const directory = `/var/lib/piko-update-${getInstanceName(names)}`
  return {
    directory,
    status: join(directory, 'status.json'),
    reserve: join(directory, 'reserve'),
    downloads: join(directory, 'downloads'),
  }
}

/** Is computed at each run, so that machines cloned from one image get different buckets. */
export function computeBucket(machineId: string, unit: string): number {
  return hash('sha256', `${machineId.trim()} ${unit}`, 'buffer').readUInt32BE() % BUCKET_COUNT
}

export function buildUpdateStatus(
  { unit }: ServiceNames,
  settings: UpdateSettings,
  machine: Machine,
): UpdateStatus {
  const bucket = computeBucket(String(machine.read('/etc/machine-id') ?? ''), unit)
  return { group: settings.group, bucket, keys: listFingerprints(settings) }
}

const stateShape = shapeValidator({ failure: 'object?', tries: 'object?', deferred: 'text?' })
const triesShape = shapeValidator({ version: 'text', attempt: 'integer', count: 'integer' })

/** Reads what is remembered about versions after `installedVersion`. Ignores a damaged file. */
export function readUpdateState(
  names: ServiceNames,
  installedVersion: string,
  machine: Machine,
): UpdateState {
  const state = stateShape(tryParseJson(String(machine.read(getUpdatePaths(names).status))))
  const ifNewer = <Entry extends { version: string }>(entry?: Entry): Entry | undefined =>
    entry && isNewerVersion(entry.version, installedVersion) ? entry : undefined
  return {
    failure: ifNewer(parseUpdateFailure(state?.failure)),
    deferred: state?.deferred,
    tries: ifNewer(triesShape(state?.tries)),
  }
}

export function formatUpdateState(state: UpdateStatus & UpdateState): string {
  return `${JSON.stringify(state)}\n`
}

/** Writes the file if it changes, using the reserved space. */
export function writeUpdateState(
  names: ServiceNames,
  state: UpdateStatus & UpdateState,
  machine: Machine,
): void {
  const { status, reserve } = getUpdatePaths(names)
  const text = formatUpdateState(state)
  if (String(machine.read(status)) === text) return
  rmSync(reserve, { force: true })
  applySteps([fileStep(status, text)])
  try {
    writeFileSync(reserve, randomBytes(RESERVE_BYTES))
  } catch {
    // The disk is full. The next write tries again.
  }
}
