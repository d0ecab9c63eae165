import { describeError } from '#std/errors.ts'
import { SerialQueue } from '#std/serial-queue.ts'
import { FileWatch } from './file-watch.ts'
import { ConfigError, type ConfigDiagnostic } from '../diagnostics/diagnostic.ts'
import { isReloadable } from '../schema/reload.ts'
import type { ConfigOf, Section } from '../schema/section.ts'
import type { SettingValue, ValueSources } from '../schema/setting-values.ts'
import { findChangedSettings } from './changed-settings.ts'

/** A program that can apply changes to settings marked `reload` without restarting. */
export interface Reloadable<Config> {
  /**
   * Applies the new configuration. Certificates and keys must be re-read on every call, since
   * referenced files may have changed even if the settings did not. Throws if a change cannot be
   * applied, in which case nothing has changed.
   */
  reload(config: Config, valueSources: ValueSources): void | Promise<void>
  /** Called instead of `reload` if the new configuration is invalid. */
  onRejected?(problems: readonly ConfigDiagnostic[]): void
}

/** The subset of Logger that reloading needs. */
export interface ReloadLog {
  info(message: string, fields: Readonly<Record<string, unknown>>): void
  warn(message: string, fields: Readonly<Record<string, unknown>>): void
  error(message: string, fields: Readonly<Record<string, unknown>>): void
}

/** The outcome of a reload: the settings that changed, or the reason it failed. */
export type ReloadOutcome = { readonly settings: readonly string[] } | { readonly reason: string }

export interface ConfigReloadOptions {
  readonly logger: ReloadLog
  readonly report?: ((outcome: ReloadOutcome) => void) | undefined
  /** Whether the program has worker processes, which it restarts to apply startup-only settings. */
  readonly hasWorkers?: boolean | undefined
}

/** A loaded configuration, with a function to load it again. */
export interface ConfigSource<Root extends Section> {
  readonly root: Root
  readonly config: ConfigOf<Root>
  /** All files that the configuration depends on. */
  readonly files: readonly string[]
  readonly valueSources: ValueSources
  /** Loads the configuration again. Throws a ConfigError with all problems. */
  load(): {
    readonly config: ConfigOf<Root>
    readonly files: readonly string[]
    readonly valueSources: ValueSources
  }
}

/**
 * Reloads the configuration when one of its files changes or on SIGHUP, and passes it to the
 * program:
 *
 *     file changed ─┐            ┌─ invalid ─▶ log all problems and keep the old configuration
 *                   ├─▶ load() ──┤
 *     SIGHUP ───────┘            └─ valid ───▶ target.reload(), then warn about settings that
 *                                              need a restart
 */
export class ConfigReload<Root extends Section> {
  /** Where each value of the current configuration comes from. */
  valueSources: ValueSources
  private readonly source: ConfigSource<Root>
  private readonly target: Reloadable<ConfigOf<Root>>
  private readonly logger: ReloadLog
  private readonly report: (outcome: ReloadOutcome) => void
  private readonly hasWorkers: boolean
  private readonly fileWatch: FileWatch
  /** The startup configuration. Settings that are not reloadable keep these values. */
  private readonly initialConfig: ConfigOf<Root>
  private currentConfig: ConfigOf<Root>
  /** Runs reloads one at a time. */
  private readonly reloadQueue = new SerialQueue()
  /** Whether the most recent reload succeeded. */
  lastReloadSucceeded = true
  /** Whether a changed setting takes effect only after a restart. */
  needsRestart = false
  /** When the active configuration was loaded, as Unix time in ms. */
  lastSuccessMs = Date.now()

  constructor(
    source: ConfigSource<Root>,
    target: Reloadable<ConfigOf<Root>>,
    { logger, report = () => {}, hasWorkers = false }: ConfigReloadOptions,
  ) {
    this.source = source
    this.valueSources = source.valueSources
    this.target = target
    this.logger = logger
    this.report = report
    this.hasWorkers = hasWorkers
    this.initialConfig = source.config
    this.currentConfig = source.config
    this.fileWatch = new FileWatch((files) => void this.reload({ files }))
    this.fileWatch.watch(source.files)
  }

  /** Reloads the configuration. `cause` is added to the log fields. Never rejects. */
  async reload(cause: Readonly<Record<string, unknown>>): Promise<void> {
    return this.reloadQueue.run(async () => this.tryReload(cause))
  }

  close(): void {
    this.fileWatch.close()
  }

  private async tryReload(cause: Readonly<Record<string, unknown>>): Promise<void> {
    try {
      const { config, files, valueSources } = this.source.load()
      this.fileWatch.watch(files)
      const changedSinceLast = findChangedSettings(this.source.root, this.currentConfig, config)
      const changedSinceStart = findChangedSettings(this.source.root, this.initialConfig, config)
      await this.target.reload(config, valueSources)
      this.valueSources = valueSources
      this.currentConfig = config
      this.lastReloadSucceeded = true
      this.lastSuccessMs = Date.now()
      const settings = toSettingNames(changedSinceLast.filter(({ reload }) => reload === true))
      const workerSettings = toSettingNames(
        changedSinceLast.filter(({ reload }) => this.hasWorkers && reload === 'workers'),
      )
      const workerFields = workerSettings.length > 0 && { 'by-new-workers': workerSettings }
      this.logger.info('configuration reloaded', { ...cause, settings, ...workerFields })
      this.report({ settings: [...settings, ...workerSettings] })
      const pending = changedSinceStart.filter(
        ({ reload }) => !isReloadable(reload, this.hasWorkers),
      )
      // Erasing a used join key changes nothing.
      this.needsRestart = pending.some(({ setting }) => setting.options.mayBeErased !== true)
      this.warnRestartNeeded(toSettingNames(pending))
    } catch (error) {
      this.handleFailure(error, cause)
    }
  }

  private warnRestartNeeded(settings: readonly string[]): void {
    if (settings.length === 0) return
    this.logger.warn('these settings need a restart; the old values stay in effect', { settings })
  }

  private handleFailure(error: unknown, cause: Readonly<Record<string, unknown>>): void {
    this.lastReloadSucceeded = false
    const isConfigError = error instanceof ConfigError
    for (const problem of isConfigError ? error.problems : []) {
      this.logger.error('configuration problem', toLogFields(problem))
    }
    const reason = isConfigError ? 'the configuration is invalid' : describeError(error)
    this.logger.error('configuration not reloaded; the old one stays in effect', {
      ...cause,
      reason,
    })
    this.report({ reason })
    if (isConfigError) this.target.onRejected?.(error.problems)
  }
}

function toSettingNames(changedSettings: readonly SettingValue[]): string[] {
  return changedSettings.map(({ path }) => path.join('.'))
}

/** Converts a diagnostic to log fields. */
function toLogFields(problem: ConfigDiagnostic): Record<string, unknown> {
  const { file, line, column, flag, text, allowed, suggestion } = problem
  const location = line === undefined ? file : `${file}:${line}:${column}`
  return {
    ...(flag === undefined ? { at: location } : { flag }),
    problem: text,
    ...(allowed !== undefined && { allowed }),
    ...(suggestion !== undefined && { 'did-you-mean': suggestion }),
  }
}
