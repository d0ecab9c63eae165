import { getEffectiveSettings } from '#io/config/reload/changed-settings.ts'
import {
  settingRows,
  type SourcedConfig,
  type SettingRow,
} from '#io/config/describe/setting-rows.ts'
import type { ValueSources } from '#io/config/schema/setting-values.ts'
import { serverConfig, type ServerConfig } from '../settings.ts'

/** Tracks a node's effective configuration across reloads. */
export class EffectiveConfig {
  private readonly initialConfig: SourcedConfig<typeof serverConfig>
  private latestConfig: SourcedConfig<typeof serverConfig>
  loadedAtMs = Date.now()
  private readonly hasWorkers: boolean
  /** The settings currently in effect. */
  effective: ServerConfig

  constructor(
    config: ServerConfig,
    { valueSources, hasWorkers }: { valueSources: ValueSources; hasWorkers: boolean },
  ) {
    this.hasWorkers = hasWorkers
    this.effective = config
    this.initialConfig = { config, valueSources }
    this.latestConfig = this.initialConfig
  }

  /** Returns the settings that would be in effect after reloading `config`. */
  previewReload(config: ServerConfig): ServerConfig {
    return getEffectiveSettings(serverConfig, this.initialConfig.config, config, this.hasWorkers)
  }

  reload(config: ServerConfig, valueSources: ValueSources): void {
    this.effective = this.previewReload(config)
    this.latestConfig = { config, valueSources }
    this.loadedAtMs = Date.now()
  }

  /** Lists each setting with its effective value and the source of that value. */
  rows(): Iterable<SettingRow> {
    return settingRows(serverConfig, this.initialConfig, this.latestConfig, this.hasWorkers)
  }
}
