import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { FileWatch } from '../../config/reload/file-watch.ts'
import { readValueFile } from '../../config/schema/secret-file.ts'
import type { Logger } from '../../log/logger.ts'
import { describeError } from '#std/errors.ts'
import { getJwksOrMetadataUrl, type IssuerLocation } from './issuer-keys.ts'
import { JwksKeys, type JwksOptions, type KeySetStatus } from './jwks-keys.ts'
import { type KeySource, findMatchingKeys, type RefreshOutcome } from './key-source.ts'
import { KEY_SETTLE_MS } from './key-trust.ts'
import type { AuthConfig } from '../settings.ts'
import {
  parseEcdsaKeys,
  describeTooShort,
  createHmacKey,
  isSecretShorterThan,
  parseRsaKeys,
  type VerificationKey,
} from './verification-key.ts'

/** JWKS defaults, used when the corresponding setting is zero, as in the Go Piko. */
const CACHE_TTL_MS = 3_600_000
const TIMEOUT_MS = 10_000

/** Short, so that a removed key takes effect within 5 s even without file system events. */
const FILE_POLL_MS = 1_000

type KeySetTimings = Pick<JwksOptions, 'cacheTtlMs' | 'timeoutMs'>

export interface KeySourcesOptions {
  readonly logger: Logger
  /** Called after every attempt to load a key set. */
  readonly onLoad: (succeeded: boolean) => void
  /** Called when keys may have changed, after a key set is loaded or a key file is re-read. */
  readonly onChange: () => void
  /** Called when a source's files have changed, are valid, and have stopped changing. */
  readonly onSettled: (source: KeySource) => void
}

/**
 * Manages the keys of all ports and tenants. Auth sections that refer to the same key set share one
 * instance, and key files are reloaded when they change.
 */
export class KeySources {
  private readonly options: KeySourcesOptions
  private readonly keySetsByLocation = new Map<string, JwksKeys>()
  /** The reference count of each source. */
  private readonly refCounts = new Map<KeySource, number>()
  private hasStarted = false
  /** Callbacks to run when a file changes, by path. */
  private readonly reloadCallbacks = new Map<string, (() => void)[]>()
  private readonly fileWatch = new FileWatch((paths) => {
    for (const path of paths) for (const reload of this.reloadCallbacks.get(path) ?? []) reload()
  }, FILE_POLL_MS)
  /** The timer of each source whose files have changed within KEY_SETTLE_MS. */
  private readonly settleTimers = new Map<KeySource, NodeJS.Timeout>()

  constructor(options: KeySourcesOptions) {
    this.options = options
  }

  /** Returns the key source for an auth section. */
  add(auth: AuthConfig): KeySource {
    const { jwks, minKeyBytes } = auth
    if (jwks.endpoint === '') return this.retain(this.addStatic(auth))
    return this.retain(this.addKeySet({ url: new URL(jwks.endpoint), minKeyBytes }, jwks))
  }

  /** Returns the key source for a third-party issuer. */
  addIssuer(issuer: IssuerLocation, timings: KeySetTimings): KeySource {
    return this.retain(this.addKeySet({ url: getJwksOrMetadataUrl(issuer), issuer }, timings))
  }

  private retain(source: KeySource): KeySource {
    const refCount = this.refCounts.get(source) ?? 0
    this.refCounts.set(source, refCount + 1)
    // The promise can be ignored: `start` only rejects for a missing file, and tenants created at
    // run time cannot refer to files.
    if (refCount === 0 && this.hasStarted) void source.start()
    return source
  }

  /** Releases a source returned by `add`, and closes it once it is no longer referenced. */
  release(source: KeySource): void {
    const refCount = (this.refCounts.get(source) ?? 0) - 1
    if (refCount > 0) {
      this.refCounts.set(source, refCount)
      return
    }
    this.refCounts.delete(source)
    for (const [name, keySet] of this.keySetsByLocation)
      if (keySet === source) this.keySetsByLocation.delete(name)
    source.close()
  }

  /** Loads all keys. Rejects when a file is missing. */
  async start(): Promise<void> {
    this.fileWatch.watch([...this.reloadCallbacks.keys()])
    this.hasStarted = true
    await Promise.all(Array.from(this.refCounts.keys(), async (source) => source.start()))
  }

  /** Returns the status of each key set (JWKS). */
  keySets(): KeySetStatus[] {
    return Array.from(this.keySetsByLocation.values(), (keySet) => keySet.status())
  }

  close(): void {
    this.fileWatch.close()
    for (const timer of this.settleTimers.values()) clearTimeout(timer)
    for (const source of this.refCounts.keys()) source.close()
  }

  private addStatic(auth: AuthConfig): KeySource {
    const source = new StaticKeys(readConfiguredKeys(auth))
    const { logger } = this.options
    for (const path of getKeyFiles(auth)) {
      this.onFileChange(path, source, async () => {
        try {
          source.replace(readConfiguredKeys(auth))
          this.options.onChange()
          logger.info('key file read', { path })
          return true
        } catch (error) {
          logger.warn('key file not read; the last key stays in use', {
            path,
            reason: describeError(error),
          })
          return false
        }
      })
    }
    return source
  }

  private addKeySet(
    location: Pick<JwksOptions, 'url' | 'issuer' | 'minKeyBytes'>,
    { cacheTtlMs, timeoutMs }: KeySetTimings,
  ): KeySource {
    const { url, issuer, minKeyBytes } = location
    const issuerKeyParts = issuer && [
      issuer.issuer,
      issuer.rootCas,
      'tls' in issuer,
      issuer.token?.reveal(),
    ]
    const cacheKey = JSON.stringify([url, cacheTtlMs, timeoutMs, minKeyBytes, issuerKeyParts])
    const existingKeySet = this.keySetsByLocation.get(cacheKey)
    if (existingKeySet !== undefined) return existingKeySet
    const keySet = new JwksKeys({
      logger: this.options.logger,
      onLoad: (succeeded) => {
        this.options.onLoad(succeeded)
        this.options.onChange()
      },
      ...location,
      cacheTtlMs: cacheTtlMs || CACHE_TTL_MS,
      timeoutMs: timeoutMs || TIMEOUT_MS,
    })
    if (url.protocol === 'file:')
      this.onFileChange(fileURLToPath(url), keySet, async () => keySet.reload())
    this.keySetsByLocation.set(cacheKey, keySet)
    return keySet
  }

  /** `load` resolves with whether the source's files are valid. It must not reject. */
  private onFileChange(path: string, source: KeySource, load: () => Promise<boolean>): void {
    const reload = (): void => this.reloadAndSettle(source, load)
    const absolutePath = resolve(path)
    this.reloadCallbacks.set(absolutePath, [
      ...(this.reloadCallbacks.get(absolutePath) ?? []),
      reload,
    ])
  }

  /**
   * Loads a source's files, and calls `onSettled` unless they change again soon. A file that is cut
   * off between two keys, or within a secret, is valid, so only time shows that it is complete.
   */
  private reloadAndSettle(source: KeySource, load: () => Promise<boolean>): void {
    const isValid = load()
    const settle = async (): Promise<void> => {
      if (!(await isValid)) return
      this.fileWatch.checkFiles()
      if (this.settleTimers.get(source) === timer) this.options.onSettled(source)
    }
    const timer = setTimeout(() => void settle(), KEY_SETTLE_MS).unref()
    clearTimeout(this.settleTimers.get(source))
    this.settleTimers.set(source, timer)
  }
}

/** Reads the keys configured inline or in key files. Throws an Error naming any unusable file. */
function readConfiguredKeys(auth: AuthConfig): readonly VerificationKey[] {
  const { rsaPublicKey, rsaPublicKeyFile, ecdsaPublicKey, ecdsaPublicKeyFile } = auth
  const secret = readKeyText(auth.hmacSecretKey.reveal(), auth.hmacSecretKeyFile)
  const rsaPem = readKeyText(rsaPublicKey, rsaPublicKeyFile)
  const ecdsaPem = readKeyText(ecdsaPublicKey, ecdsaPublicKeyFile)
  return [
    ...(secret === '' ? [] : [requireMinLength(createHmacKey(secret), auth.minKeyBytes)]),
    ...(rsaPem === '' ? [] : parseRsaKeys(rsaPem)),
    ...(ecdsaPem === '' ? [] : parseEcdsaKeys(ecdsaPem)),
  ]
}

function requireMinLength(key: VerificationKey, minKeyBytes: number): VerificationKey {
  if (isSecretShorterThan(key, minKeyBytes))
    throw new Error(`the key ${describeTooShort(minKeyBytes)}`)
  return key
}

/**
 * Whether all keys are configured inline, rather than in a key set or file, and so never change.
 */
export function hasFixedKeys(auth: AuthConfig): boolean {
  return auth.jwks.endpoint === '' && getKeyFiles(auth).length === 0
}

/** Returns the paths of the configured key files. */
function getKeyFiles(auth: AuthConfig): readonly string[] {
  const { hmacSecretKeyFile, rsaPublicKeyFile, ecdsaPublicKeyFile } = auth
  return [hmacSecretKeyFile, rsaPublicKeyFile, ecdsaPublicKeyFile].filter((path) => path !== '')
}

/** Returns the current content of the key file if one is set, otherwise the inline value. */
function readKeyText(text: string, file: string): string {
  if (file === '') return text
  const content = readValueFile(file)
  if ('refused' in content) throw new Error(`${file} ${content.refused}`)
  return content.text
}

/** Keys configured inline or in key files. */
export class StaticKeys implements KeySource {
  keys: readonly VerificationKey[]
  version = 0

  constructor(keys: readonly VerificationKey[]) {
    this.keys = keys
  }

  replace(keys: readonly VerificationKey[]): void {
    this.keys = keys
    this.version += 1
  }

  async start(): Promise<void> {}

  close(): void {}

  findCandidates(_id: string | undefined, algorithm: string): readonly VerificationKey[] {
    return findMatchingKeys(this.keys, undefined, algorithm)
  }

  async refresh(): Promise<RefreshOutcome> {
    return 'looked'
  }
}
