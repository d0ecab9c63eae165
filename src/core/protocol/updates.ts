import { isStringArray, shapeValidator } from '#std/shape.ts'

/**
 * The messages of agent updates. The updater is a separate process that needs no tunnel.
 *
 *     updater ── GET UPDATE_PATH?group=<group>, no token ──▶ node     UpdateOffer
 *     updater ── a file that root owns ──▶ agent ── tunnel ──▶ node   UpdateStatus
 */
export const UPDATE_PATH = '/piko/v1/download/update.json'
export const UPDATE_OFFER_BYTES_MAX = 65_536

/** Tells an installed agent the path of the file with its UpdateStatus. */
export const UPDATE_STATUS_VARIABLE = 'PIKO_UPDATE_STATUS_FILE'

/** Returns the file in /run that replaces a status file while its disk is full or read-only. */
export function getFallbackStatusPath(path: string): string {
  return path.replace(/^\/var\/lib\//, '/run/')
}

export const DEFAULT_UPDATE_GROUP = 'default'
export const UPDATE_GROUP_PATTERN = /^[a-z\d][a-z\d_.-]{0,62}$/

/** Devices can pin different keys, so a build can have several signatures. */
export const SIGNATURES_MAX = 8
/** The rollback statements in one offer. */
export const ROLLBACKS_MAX = 16
/** For this long after an update, a device restores the previous program if the new one crashes. */
export const PROBATION_MS = 3_600_000
export const FAILURE_MESSAGE_CHARACTERS_MAX = 200
/** Each device has a fixed bucket below this number. */
export const BUCKET_COUNT = 100

/** A device treats all of this as untrusted, except what a signature covers. */
export interface UpdateOffer {
  /** The version that the node serves. */
  readonly version: string
  /** The signed manifests of that version (io/release/release-signature.ts). */
  readonly signatures: readonly string[]
  /** The share of the group that should install it. 0 if the rollout is paused or absent. */
  readonly percent: number
  /** Changes when the operator asks devices to retry a version that failed on them. */
  readonly attempt: number
  /** Signed rollback statements (io/release/rollback-statement.ts). */
  readonly rollbacks?: readonly string[]
}

export interface Build {
  readonly version: string
  /** The hash of the bundle or the executable, never that of an archive. */
  readonly sha256: string
}

export interface UpdateFailure {
  readonly version: string
  /** The `attempt` of the offer that failed. */
  readonly attempt: number
  /** A short code, such as `signature` or `not-connected`. Later releases may add codes. */
  readonly reason: string
  readonly message: string
}

/** What a device with automatic updates reports about itself. */
export interface UpdateStatus {
  readonly group: string
  readonly bucket: number
  /** The fingerprints of the pinned keys. */
  readonly keys: readonly string[]
  /** If it names the version in `build`, the update left the previous Node.js in place. */
  readonly failure?: UpdateFailure | undefined
  /** The committed program. During a trial, the agent that reports it runs another version. */
  readonly build?: Build | undefined
  /** The program that the last update replaced, if the device can return to it. */
  readonly previous?: Build | undefined
  /** True during the probation period: the first PROBATION_MS after an update. */
  readonly on_probation?: boolean | undefined
  /** Why the last check got no offer. */
  readonly check_error?: string | undefined
  /** How many checks in a row have got no offer. */
  readonly failed_checks?: number | undefined
  /** Why the device could not carry out a rollback statement that names its build. */
  readonly rollback_error?: string | undefined
}

export function validateUpdateGroup(group: string): string | undefined {
  if (UPDATE_GROUP_PATTERN.test(group)) return undefined
  return (
    'a group has up to 63 lowercase letters, digits, dots, - and _, and starts with a letter ' +
    'or digit'
  )
}

/** Whether a rollout includes a device. Raising the percentage never drops one. */
export function isSelected(bucket: number, percent: number): boolean {
  return bucket < percent
}

const offerShape = shapeValidator({
  version: 'text',
  signatures: 'list',
  percent: 'integer',
  attempt: 'integer',
  rollbacks: 'list?',
})

export function parseUpdateOffer(json: unknown): UpdateOffer | undefined {
  const offer = offerShape(json)
  if (offer === undefined || !isReleaseVersion(offer.version)) return undefined
  const { version, signatures, percent, attempt, rollbacks = [] } = offer
  if (!isStringArray(signatures) || signatures.length > SIGNATURES_MAX) return undefined
  if (!isStringArray(rollbacks) || rollbacks.length > ROLLBACKS_MAX) return undefined
  return { version, signatures, percent, attempt, rollbacks }
}

const buildShape = shapeValidator({ version: 'text', sha256: 'text' })

/** Copies the known properties of a build, or returns undefined if it is malformed. */
export function parseBuild(json: unknown): Build | undefined {
  const { version = '', sha256 = '' } = buildShape(json) ?? {}
  return isReleaseVersion(version) && isSha256(sha256) ? { version, sha256 } : undefined
}

export function isSha256(value: unknown): value is string {
  return typeof value === 'string' && /^[\da-f]{64}$/.test(value)
}

/** Whether the text is a version such as `1.2.3` or `1.2.3-rc.1`, and so safe in a file name. */
export function isReleaseVersion(text: string): boolean {
  return text.length <= 64 && /^\d+\.\d+\.\d+(?:-[\dA-Za-z-]+(?:\.[\dA-Za-z-]+)*)?$/.test(text)
}
