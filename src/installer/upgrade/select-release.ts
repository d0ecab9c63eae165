import {
  BUNDLE_PLATFORM,
  formatUpdateKeys,
  getProgramHash,
  parseUpdateKeys,
  verifyRelease,
} from '#io/release/release-signature.ts'
import { DOWNLOAD_PATH } from '#io/net/http/port-routes.ts'
import { type Build, isSelected, type UpdateOffer } from '#core/protocol/updates.ts'
import { isNewerVersion } from '#io/release/version-order.ts'
import {
  getHighestVersion,
  isRefusedBuild,
  rotateKeys,
  type UpdateSettings,
} from '../install/update-settings.ts'
import type { UpdateState } from '../install/update-state.ts'
import { TRIES_MAX, UpgradeError } from './upgrade-error.ts'
import type { UpgradeTarget } from './upgrade-target.ts'

const CHECKSUMS_PATH = `${DOWNLOAD_PATH}checksums.txt`

export type Decision = 'upgrade' | 'current' | 'older' | 'unselected' | 'failed'

interface Device {
  readonly version: string
  /** Undefined for a manual upgrade, which ignores the rollout and earlier failures. */
  readonly bucket: number | undefined
  readonly state: UpdateState
}

export function decideUpgrade(offer: UpdateOffer, { version, bucket, state }: Device): Decision {
  if (offer.version === version) {
    // A failure of the installed version means that its Node.js is still missing.
    if (state.failure?.version !== version) return 'current'
  } else if (!isNewerVersion(offer.version, version)) return 'older'
  if (bucket === undefined) return 'upgrade'
  if (!isSelected(bucket, offer.percent)) return 'unselected'
  return countTries(offer, state) < TRIES_MAX ? 'upgrade' : 'failed'
}

export function countTries({ version, attempt }: UpdateOffer, { tries }: UpdateState): number {
  return tries?.version === version && tries.attempt === attempt ? tries.count : 0
}

export interface Release {
  readonly version: string
  readonly file: { readonly name: string; readonly sha256: string; readonly size?: number }
  /** The update settings that apply once the release is installed. */
  readonly settings: UpdateSettings | undefined
}

/** Verifies an offer if a key is pinned, and chooses the file for this installation. */
export async function selectRelease(offer: UpdateOffer, target: UpgradeTarget): Promise<Release> {
  const { version } = offer
  const { client, settings, isBundle } = target
  if (settings === undefined) return selectUnsignedRelease(version, target)
  const manifest = await verifyRelease(offer, parseUpdateKeys(settings.keys), Date.now())
  const platform = isBundle ? BUNDLE_PLATFORM : `linux-${process.arch}`
  const files = manifest.files.filter((file) => file.platform === platform)
  // An executable may be signed both as it is and as an archive.
  const checksums = files.length > 1 ? await client.fetchText(CHECKSUMS_PATH) : ''
  const file = files.find(({ sha256 }) => checksums.includes(sha256)) ?? files[0]
  if (file === undefined)
    throw new UpgradeError(
      'platform',
      `the signature does not cover ${getFileName(version, target)}`,
    )
  checkNotTakenBack(settings, { version, sha256: getProgramHash(file) ?? '' })
  // After a return to an older program, a node could replay a rotation that a later one replaced.
  const pinKeys = isNewerVersion(version, getHighestVersion(settings))
    ? manifest.pin_keys
    : undefined
  const keys = formatUpdateKeys(parseUpdateKeys(pinKeys ?? settings.keys))
  return { version, file, settings: { ...rotateKeys(settings, keys), version } }
}

export function checkNotTakenBack(settings: UpdateSettings | undefined, build: Build): void {
  if (isRefusedBuild(settings, build.sha256))
    throw new UpgradeError('taken-back', `this build of ${build.version} was taken back`)
}

async function selectUnsignedRelease(version: string, target: UpgradeTarget): Promise<Release> {
  const { client } = target
  if (!client.isAuthenticated)
    throw new UpgradeError(
      'signature',
      'an upgrade needs a pinned key, or HTTPS with a verified certificate',
    )
  const baseName = getFileName(version, target)
  const checksums = await client.fetchText(CHECKSUMS_PATH)
  const file = [...checksums.matchAll(/^([\da-f]{64}) {2}(\S+)$/gm)]
    .map(([, sha256 = '', name = '']) => ({ name, sha256 }))
    .find(({ name }) => name === baseName || name === `${baseName}.tar.gz`)
  if (file !== undefined) return { version, file, settings: undefined }
  throw new UpgradeError('platform', `${client.origin} does not serve ${baseName}`)
}

function getFileName(version: string, { isBundle }: UpgradeTarget): string {
  return isBundle ? `piko_${version}.cjs` : `piko_${version}_linux_${process.arch}`
}
