import type { Logger } from '../../log/logger.ts'
import { oncePerMicrotask } from '../../net/loop/once-per-microtask.ts'
import type { AccessRules } from '../access/rules/access-rules.ts'
import type { GossipPort } from '../membership/gossip-port.ts'
import type { ServerConfig } from '../settings.ts'
import type { TenantDirectory } from '../tenants/tenant-directory.ts'
import { bypassesKeys, exposureWarnings, type PortSettings } from './port-exposure.ts'

interface WatchedParts {
  readonly accessRules: AccessRules
  readonly tenants: TenantDirectory
  readonly gossipPort: Pick<GossipPort, 'setClosed'>
}

/**
 * Keeps what follows from the protection of the ports up to date: whether the gossip port is
 * closed, and the warnings in the log. The protection changes with a reload, and with each rule and
 * tenant that is written at run time. Every process has a watch, because workers hold the relay
 * sessions.
 */
export class ExposureWatch {
  private config: ServerConfig
  private readonly parts: WatchedParts
  private logger: Logger | undefined
  /** The texts of the warnings that hold, once they are logged. */
  private warned: ReadonlySet<string> = new Set()

  constructor(config: ServerConfig, parts: WatchedParts) {
    this.config = config
    this.parts = parts
    parts.accessRules.watch(() => this.review())
    parts.tenants.watch(oncePerMicrotask(() => this.review()))
    this.review()
  }

  /** The settings in force, with what was made at run time. Reports about ports read only these. */
  get settings(): ServerConfig & PortSettings {
    const { accessRules, tenants } = this.parts
    return { ...this.config, made: { rules: accessRules.made, hasTenants: tenants.hasMade } }
  }

  reload(config: ServerConfig): void {
    this.config = config
    this.review()
  }

  /** Logs the warnings that hold now, and from now on each new one. */
  report(logger: Logger): void {
    this.logger = logger
    this.review()
  }

  private review(): void {
    const { settings, logger } = this
    this.parts.gossipPort.setClosed(bypassesKeys(settings))
    if (logger === undefined) return
    const warnings = [...exposureWarnings(settings)]
    for (const { text, ...about } of warnings) if (!this.warned.has(text)) logger.warn(text, about)
    this.warned = new Set(warnings.map(({ text }) => text))
  }
}
