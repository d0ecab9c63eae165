import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { FileWatch } from '../config/reload/file-watch.ts'
import { readValueFile } from '../config/schema/secret-file.ts'
import type { Logger } from '../log/logger.ts'
import { describeError } from '../std/errors.ts'
import { firstUrlOf, type IssuerLocation } from './issuer-keys.ts'
import { JwksKeys, type JwksOptions, type KeySetStatus } from './jwks-keys.ts'
import { type KeySource, fittingKeys, type LookOutcome } from './key-source.ts'
import type { AuthConfig } from './settings.ts'
import {
  ecdsaKeys,
  fewerThan,
  hmacKey,
  isShorter,
  rsaKeys,
  type VerificationKey,
} from './verification-key.ts'

/** Defaults used when the setting is zero, as in the Go Piko. */
const CACHE_TTL_MS = 3_600_000
const TIMEOUT_MS = 10_000

type KeySetTimes = Pick<JwksOptions, 'cacheTtlMs' | 'timeoutMs'>

export interface KeySourcesOptions {
  readonly logger: Logger
  /** Called after every attempt to load a key set. */
  readonly loaded: (isGood: boolean) => void
  /** Called when keys may have changed, after a key set is loaded or a key file is re-read. */
  readonly changed: () => void
}

/**
 * Manages the keys of all ports and tenants. Auth sections that refer to the same key set share one
 * instance, and key files are reloaded when they change.
 */
export class KeySources {
  private readonly options: KeySourcesOptions
  private readonly sets = new Map<string, JwksKeys>()
  /** The reference count of each source. */
  private readonly uses = new Map<KeySource, number>()
  private hasStarted = false
  /** Callbacks to run when a file changes, by path. */
  private readonly reloads = new Map<string, (() => void)[]>()
  private readonly watch = new FileWatch((paths) => {
    for (const path of paths) for (const reload of this.reloads.get(path) ?? []) reload()
  })

  constructor(options: KeySourcesOptions) {
    this.options = options
  }

  /** Returns the key source for an auth section. */
  add(auth: AuthConfig): KeySource {
    const { jwks, minKeyBytes } = auth
    if (jwks.endpoint === '') return this.use(this.addStatic(auth))
    return this.use(this.addSet({ url: new URL(jwks.endpoint), minKeyBytes }, jwks))
  }

  /** Returns the key source for a third-party issuer. */
  addIssuer(issuer: IssuerLocation, times: KeySetTimes): KeySource {
    return this.use(this.addSet({ url: firstUrlOf(issuer), issuer }, times))
  }

  private use(source: KeySource): KeySource {
    const uses = this.uses.get(source) ?? 0
    this.uses.set(source, uses + 1)
    // This cannot reject, because tenants created at run time cannot refer to files.
    if (uses === 0 && this.hasStarted) void source.start()
    return source
  }

  /** Releases a source returned by `add`, and closes it once it is no longer referenced. */
  release(source: KeySource): void {
    const uses = (this.uses.get(source) ?? 0) - 1
    if (uses > 0) {
      this.uses.set(source, uses)
      return
    }
    this.uses.delete(source)
    for (const [name, set] of this.sets) if (set === source) this.sets.delete(name)
    source.close()
  }

  /** Loads all keys. Rejects when a file is missing. */
  async start(): Promise<void> {
    this.watch.watch([...this.reloads.keys()])
    this.hasStarted = true
    await Promise.all(Array.from(this.uses.keys(), async (source) => source.start()))
  }

  /** Returns the status of each key set (JWKS). */
  keySets(): KeySetStatus[] {
    return Array.from(this.sets.values(), (set) => set.status())
  }

  close(): void {
    this.watch.close()
    for (const source of this.uses.keys()) source.close()
  }

  private addStatic(auth: AuthConfig): KeySource {
    const source = new StaticKeys(configuredKeys(auth))
    const { logger } = this.options
    for (const path of keyFiles(auth)) {
      this.whenChanged(path, () => {
        try {
          source.replace(configuredKeys(auth))
          this.options.changed()
          logger.info('key file read', { path })
        } catch (error) {
          logger.warn('key file not read; the last key stays in use', {
            path,
            reason: describeError(error),
          })
        }
      })
    }
    return source
  }

  private addSet(
    place: Pick<JwksOptions, 'url' | 'issuer' | 'minKeyBytes'>,
    { cacheTtlMs, timeoutMs }: KeySetTimes,
  ): KeySource {
    const { url, issuer, minKeyBytes } = place
    const access = issuer && [
      issuer.issuer,
      issuer.rootCas,
      'tls' in issuer,
      issuer.token?.reveal(),
    ]
    const name = JSON.stringify([url, cacheTtlMs, timeoutMs, minKeyBytes, access])
    const known = this.sets.get(name)
    if (known !== undefined) return known
    const set = new JwksKeys({
      logger: this.options.logger,
      loaded: (isGood) => {
        this.options.loaded(isGood)
        this.options.changed()
      },
      ...place,
      cacheTtlMs: cacheTtlMs || CACHE_TTL_MS,
      timeoutMs: timeoutMs || TIMEOUT_MS,
    })
    if (url.protocol === 'file:') this.whenChanged(fileURLToPath(url), () => void set.load())
    this.sets.set(name, set)
    return set
  }

  private whenChanged(path: string, reload: () => void): void {
    const absolute = resolve(path)
    this.reloads.set(absolute, [...(this.reloads.get(absolute) ?? []), reload])
  }
}

/** Reads the keys configured inline or in key files. Throws an Error naming any unusable file. */
function configuredKeys(auth: AuthConfig): readonly VerificationKey[] {
  const { hmacSecretKey, rsaPublicKey, rsaPublicKeyFile, ecdsaPublicKey, ecdsaPublicKeyFile } = auth
  const rsa = current(rsaPublicKey, rsaPublicKeyFile)
  const ecdsa = current(ecdsaPublicKey, ecdsaPublicKeyFile)
  return [
    ...(hmacSecretKey.isSet ? [longEnough(hmacKey(hmacSecretKey.reveal()), auth.minKeyBytes)] : []),
    ...(rsa === '' ? [] : rsaKeys(rsa)),
    ...(ecdsa === '' ? [] : ecdsaKeys(ecdsa)),
  ]
}

function longEnough(key: VerificationKey, minKeyBytes: number): VerificationKey {
  if (isShorter(key, minKeyBytes)) throw new Error(`the key ${fewerThan(minKeyBytes)}`)
  return key
}

/**
 * Whether all keys are configured inline, rather than in a key set or file, and so never change.
 */
export function hasFixedKeys(auth: AuthConfig): boolean {
  return auth.jwks.endpoint === '' && keyFiles(auth).length === 0
}

/** Returns the paths of the configured key files. */
function keyFiles(auth: AuthConfig): readonly string[] {
  const { hmacSecretKeyFile, rsaPublicKeyFile, ecdsaPublicKeyFile } = auth
  return [hmacSecretKeyFile, rsaPublicKeyFile, ecdsaPublicKeyFile].filter((path) => path !== '')
}

/** Returns the current content of the key file if one is set, otherwise the inline value. */
function current(text: string, file: string): string {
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

  candidates(_id: string | undefined, algorithm: string): readonly VerificationKey[] {
    return fittingKeys(this.keys, undefined, algorithm)
  }

  async lookAgain(): Promise<LookOutcome> {
    return 'looked'
  }
}
