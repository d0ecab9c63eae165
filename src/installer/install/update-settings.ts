import { join } from 'node:path'
import { formatKeyFingerprint } from '#io/auth/keys/key-fingerprint.ts'
import { parseUpdateKeys } from '#io/release/release-signature.ts'
import { isNewerVersion } from '#io/release/version-order.ts'
import { shapeValidator, tryParseJson } from '#std/shape.ts'
import type { Slot } from './installation.ts'
import type { Machine } from './machine.ts'

/** Is in a slot's program directory, so the commit switches the program and its keys together. */
export const UPDATE_SETTINGS_FILE = 'updates.json'

const RETIRED_KEYS_MAX = 256
const REFUSED_BUILDS_MAX = 1_024

export interface UpdateSettings {
  /** The version of the slot's program, below which nothing is installed. */
  readonly version: string
  /** The pinned public keys, in PEM. */
  readonly keys: string
  /** The fingerprints of the keys that releases have unpinned. */
  readonly retired_keys: readonly unknown[]
  /** The hashes of the programs that a rollback statement took back. */
  readonly refused_builds?: readonly unknown[] | undefined
  /** The highest version before the last downgrade. Only a later one may rotate the keys. */
  readonly highest_version?: string | undefined
  readonly group: string
  readonly interval_s: number
  /** The npm registry from which install.sh downloaded the agent's Node.js, if it did. */
  readonly node_mirror?: string | undefined
  /** Copies of the files with the agent's connection settings, by path. May contain secrets. */
  readonly files: Readonly<Record<string, unknown>>
}

const settingsShape = shapeValidator({
  version: 'text',
  keys: 'text',
  retired_keys: 'list',
  refused_builds: 'list?',
  highest_version: 'text?',
  group: 'text',
  interval_s: 'integer',
  node_mirror: 'text?',
  files: 'object',
})

/** Returns undefined if updates are off. Throws for a damaged file, which must not unpin a key. */
export function readUpdateSettings(
  { programDir }: Slot,
  machine: Machine,
): UpdateSettings | undefined {
  const path = join(programDir, UPDATE_SETTINGS_FILE)
  if (machine.stat(path) === undefined) return undefined
  const content = machine.read(path)
  if (content === undefined) throw new Error(`cannot read ${path}; use sudo`)
  const settings = settingsShape(tryParseJson(String(content)))
  if (settings !== undefined) return settings
  throw new Error(`${path} is damaged; delete it, and install the agent again with --update-key`)
}

export function listFingerprints({ keys }: Pick<UpdateSettings, 'keys'>): string[] {
  return parseUpdateKeys(keys).map(({ fingerprint }) => formatKeyFingerprint(fingerprint))
}

/** Pins the keys of a release, and remembers the ones that it drops. */
export function rotateKeys(settings: UpdateSettings, keys: string): UpdateSettings {
  const pinned = new Set<unknown>(listFingerprints({ keys }))
  const retired = [...settings.retired_keys, ...listFingerprints(settings)].filter(
    (key) => !pinned.has(key),
  )
  return { ...settings, keys, retired_keys: retired.slice(-RETIRED_KEYS_MAX) }
}

/** Returns the highest version that the device has had. */
export function getHighestVersion({ version, highest_version = version }: UpdateSettings): string {
  return isNewerVersion(highest_version, version) ? highest_version : version
}

export function isRefusedBuild(settings: UpdateSettings | undefined, sha256: string): boolean {
  return settings?.refused_builds?.includes(sha256) === true
}

/** Returns the same object if it already refuses all of these programs. */
export function refuseBuilds(settings: UpdateSettings, hashes: readonly string[]): UpdateSettings {
  if (hashes.every((sha256) => isRefusedBuild(settings, sha256))) return settings
  const refused = new Set([...(settings.refused_builds ?? []), ...hashes])
  return { ...settings, refused_builds: [...refused].slice(-REFUSED_BUILDS_MAX) }
}

export function describeUpdates(settings: UpdateSettings): string {
  const signers = listFingerprints(settings).join(' or ')
  return `automatic, in group ${settings.group}, signed by ${signers}`
}
