import { createPublicKey } from 'node:crypto'
import { isReleaseVersion, isSha256 } from '#core/protocol/updates.ts'
import { CodedError } from '#std/errors.ts'
import { unquote } from '#std/key-text.ts'
import { shapeValidator } from '#std/shape.ts'
import { parseJwks } from '../auth/keys/jwks-document.ts'
import { formatKeyFingerprint } from '../auth/keys/key-fingerprint.ts'
import { parseJwk, splitPublicPems, type VerificationKey } from '../auth/keys/verification-key.ts'
import { decodeDocument, isSignedByAny, signDocument, type UpdateKey } from './signed-document.ts'

const DOCUMENT_TYPE = 'piko release manifest 1'
export const UPDATE_KEYS_MAX = 8

/** The `platform` of the bundle, which runs wherever Node.js does. */
export const BUNDLE_PLATFORM = 'node'

export interface ReleaseFile {
  /** The name under which nodes serve the file. */
  readonly name: string
  /** BUNDLE_PLATFORM, or the platform of an executable, such as `linux-x64`. */
  readonly platform: string
  readonly size: number
  readonly sha256: string
  /** The hash of the executable in an archive. A stored signature may lack it. */
  readonly program_sha256?: string | undefined
}

/** Returns the hash of the program that a file installs, or undefined if it was not signed. */
export function getProgramHash(file: Omit<ReleaseFile, 'platform' | 'size'>): string | undefined {
  return file.name.endsWith('.tar.gz') ? file.program_sha256 : file.sha256
}

/** The claims that a release signature covers. */
export interface ReleaseManifest {
  readonly version: string
  readonly files: readonly ReleaseFile[]
  /** The expiry, in Unix seconds. */
  readonly exp: number
  /** Public keys in PEM. They replace the pinned keys of a device that installs this release. */
  readonly pin_keys?: string | undefined
}

export interface ReleaseSignature {
  readonly manifest: ReleaseManifest
  /** The fingerprint of the signing key, as `piko key fingerprint` prints it. */
  readonly keyFingerprint: string
}

/** Signs a manifest with a private key, and returns a compact JWS. */
export async function signRelease(manifest: ReleaseManifest, key: UpdateKey): Promise<string> {
  return signDocument(DOCUMENT_TYPE, manifest, key)
}

/**
 * Returns an unexpired manifest of `version` that one of the keys signed, preferably one that
 * rotates keys. Otherwise rejects with the code `expired` or `signature`. The message contains no
 * unsigned input but the version.
 */
export async function verifyRelease(
  { version, signatures }: { readonly version: string; readonly signatures: readonly string[] },
  keys: readonly VerificationKey[],
  nowMs: number,
): Promise<ReleaseManifest> {
  const manifests: ReleaseManifest[] = []
  for (const signature of signatures) {
    const manifest = decodeUnverifiedSignature(signature)?.manifest
    if (manifest?.version === version && (await isSignedByAny(signature, keys)))
      manifests.push(manifest)
  }
  const unexpired = manifests.filter(({ exp }) => exp * 1_000 > nowMs)
  const validManifest =
    unexpired.find((manifest) => manifest.pin_keys !== undefined) ?? unexpired[0]
  if (validManifest !== undefined) return validManifest
  if (manifests.length === 0) {
    const fingerprints = keys.map(({ fingerprint }) => formatKeyFingerprint(fingerprint)).join(', ')
    throw new CodedError('signature', `${version} is not signed by a pinned key (${fingerprints})`)
  }
  const expiry = new Date(Math.max(...manifests.map(({ exp }) => exp)) * 1_000).toISOString()
  const now = new Date(nowMs).toISOString()
  throw new CodedError(
    'expired',
    `the signature of ${version} expired at ${expiry}; this machine's clock says ${now}`,
  )
}

const manifestShape = shapeValidator({
  version: 'text',
  files: 'list',
  exp: 'integer',
  pin_keys: 'text?',
})
const fileShape = shapeValidator({
  name: 'text',
  platform: 'text',
  size: 'integer',
  sha256: 'text',
  program_sha256: 'text?',
})

/** Reads what a signature claims, for a node, which has no key. Undefined if it is malformed. */
export function decodeUnverifiedSignature(jws: string): ReleaseSignature | undefined {
  const document = decodeDocument(DOCUMENT_TYPE, jws)
  const manifest = manifestShape(document?.claims)
  if (document === undefined || manifest === undefined) return undefined
  const { version, files } = manifest
  if (!isReleaseVersion(version) || !files.every(isReleaseFile)) return undefined
  return { manifest: { ...manifest, files }, keyFingerprint: document.keyFingerprint }
}

function isReleaseFile(value: unknown): value is ReleaseFile {
  const { name = '', size = 0, sha256 = '' } = fileShape(value) ?? {}
  return /^piko_[\w.-]{1,100}$/.test(name) && size > 0 && isSha256(sha256)
}

/** Parses public keys in PEM, or a key set. Errors contain no key material. */
export function parseUpdateKeys(text: string): readonly VerificationKey[] {
  const isKeySet = unquote(text).startsWith('{')
  if (isKeySet && /"d"\s*:/.test(text)) throw new Error('it is a private key')
  const keys = isKeySet ? parseJwks(text, true).keys : splitPublicPems(text).map(parsePublicPem)
  if (keys.length === 0) throw new Error('it has no keys')
  if (keys.length > UPDATE_KEYS_MAX) throw new Error(`it has more than ${UPDATE_KEYS_MAX} keys`)
  return keys
}

function parsePublicPem(pem: string): VerificationKey {
  const key = parseJwk(createPublicKey(pem).export({ format: 'jwk' }))
  if (key === undefined || 'unusable' in key) throw new Error(key?.unusable)
  return key
}

/** The inverse of `parseUpdateKeys`. */
export function formatUpdateKeys(keys: readonly VerificationKey[]): string {
  return keys.map(({ key }) => key.export({ type: 'spki', format: 'pem' }) as string).join('')
}
