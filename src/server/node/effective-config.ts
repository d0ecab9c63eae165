import { settingsInForce } from '../../config/reload/changed-settings.ts'
import { settingRows, type SourcedConfig } from '../../config/describe/setting-rows.ts'
import type { ValueSources } from '../../config/schema/settled-values.ts'
import type { ConfigDocument } from '../features/nodes/config-operations.ts'
import { serverConfig, type ServerConfig } from '../settings.ts'

/** The configuration of a node as it is in force, for the API. */
export class EffectiveConfig {
  private readonly nodeId: string
  private readonly start: SourcedConfig<typeof serverConfig>
  private last: SourcedConfig<typeof serverConfig>
  private loadedMs = Date.now()
  private readonly hasWorkers: boolean
  /** The values with which the node works. */
  inForce: ServerConfig

  constructor(
    nodeId: string,
    config: ServerConfig,
    { valueSources, hasWorkers }: { valueSources: ValueSources; hasWorkers: boolean },
  ) {
    this.nodeId = nodeId
    this.hasWorkers = hasWorkers
    this.inForce = config
    this.start = { config, valueSources }
    this.last = this.start
  }

  /** The values with which the node would work after a reload with `config`. */
  after(config: ServerConfig): ServerConfig {
    return settingsInForce(serverConfig, this.start.config, config, this.hasWorkers)
  }

  reload(config: ServerConfig, valueSources: ValueSources): void {
    this.inForce = this.after(config)
    this.last = { config, valueSources }
    this.loadedMs = Date.now()
  }

  read(): ConfigDocument {
    const rows = [...settingRows(serverConfig, this.start, this.last, this.hasWorkers)]
    return {
      node_id: this.nodeId,
      settings: rows.map(({ name, value, source, reloads, needsRestart }) => {
        return { name, value, source, reloads, needs_restart: needsRestart }
      }),
      loaded_at: new Date(this.loadedMs).toISOString(),
    }
  }
}
