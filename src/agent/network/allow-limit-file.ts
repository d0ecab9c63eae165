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
  private hasLoaded = false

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
    this.hasLoaded = true
    this.options.onLoaded(content.allowlists)
    logger.info('allow limit loaded', { file })
  }

  /** Keeps the previous limit. Without one, denies every target, since any might be excluded. */
  private onUnusable({ refused }: FileError): void {
    const { path: file, logger, onLoaded } = this.options
    const fields = { file, reason: `the file ${refused}` }
    if (this.hasLoaded) {
      logger.warn('allow limit not loaded; the previous limit stays in effect', fields)
    } else {
      onLoaded([])
      logger.error('allow limit not loaded; every target is denied until it changes', fields)
    }
  }
}
