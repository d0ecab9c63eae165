import { settingsInForce } from '../../config/reload/changed-settings.ts'
import {
  settingRows,
  type SourcedConfig,
  type SettingRow,
} from '../../config/describe/setting-rows.ts'
import type { ValueSources } from '../../config/schema/settled-values.ts'
import { serverConfig, type ServerConfig } from '../settings.ts'

/** Tracks a node's effective configuration across reloads. */
export class EffectiveConfig {
  private readonly start: SourcedConfig<typeof serverConfig>
  private last: SourcedConfig<typeof serverConfig>
  loadedAtMs = Date.now()
  private readonly hasWorkers: boolean
  /** The settings currently in effect. */
  inForce: ServerConfig

  constructor(
    config: ServerConfig,
    { valueSources, hasWorkers }: { valueSources: ValueSources; hasWorkers: boolean },
  ) {
    this.hasWorkers = hasWorkers
    this.inForce = config
    this.start = { config, valueSources }
    this.last = this.start
  }

  /** Returns the settings that would be in effect after reloading `config`. */
  after(config: ServerConfig): ServerConfig {
    return settingsInForce(serverConfig, this.start.config, config, this.hasWorkers)
  }

  reload(config: ServerConfig, valueSources: ValueSources): void {
    this.inForce = this.after(config)
    this.last = { config, valueSources }
    this.loadedAtMs = Date.now()
  }

  /** Lists each setting with its effective value and the source of that value. */
  rows(): Iterable<SettingRow> {
    return settingRows(serverConfig, this.start, this.last, this.hasWorkers)
  }
}
