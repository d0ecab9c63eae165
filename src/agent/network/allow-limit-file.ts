import type { Environment } from '#io/config/read/expand-env.ts'
import { FileWatch } from '#io/config/reload/file-watch.ts'
import type { FileError } from '#io/config/schema/read-text.ts'
import type { Logger } from '#io/log/logger.ts'
import { type EndpointAllowlist, readAllowLimitFile } from './read-allow-limit-file.ts'

export interface AllowLimitFileOptions {
  readonly path: string
  /** The environment for expanding variables. Undefined if expansion is disabled. */
  readonly env: Environment | undefined
  readonly logger: Logger
  readonly onLoaded: (allowlists: readonly EndpointAllowlist[]) => void
}

/** Applies `allow_limit_file` to a running agent. */
export class AllowLimitFile {
  private readonly options: AllowLimitFileOptions
  private hasLimit = false

  constructor(options: AllowLimitFileOptions) {
    this.options = options
  }

  /** Loads the file now, and after each change until the process exits. */
  watch(): void {
    new FileWatch(() => this.load()).watch([this.options.path])
    this.load()
  }

  load(): void {
    const { path: file, env, logger } = this.options
    const content = readAllowLimitFile(file, env)
    if ('refused' in content) return this.onUnusable(content)
    for (const entry of content.invalidEntries)
      logger.error('invalid allow limit entry; it permits nothing', { file, ...entry })
    this.apply(content.allowlists)
    logger.info('allow limit loaded', { file })
  }

  /**
   * Keeps the previous limit. If there is none and the system refuses to read the file, the file
   * may hold any limit, so every target is denied.
   */
  private onUnusable({ refused, code }: FileError): void {
    const { path: file, logger } = this.options
    const fields = { file, reason: `the file ${refused}` }
    const isUnreadable = code !== undefined && code !== 'ENOENT'
    if (isUnreadable && !this.hasLimit) {
      this.apply([])
      logger.error('allow limit not loaded; every target is denied until it changes', fields)
    } else {
      logger.warn('allow limit not loaded; the previous limit, if any, stays in effect', fields)
    }
  }

  private apply(allowlists: readonly EndpointAllowlist[]): void {
    this.hasLimit = true
    this.options.onLoaded(allowlists)
  }
}
