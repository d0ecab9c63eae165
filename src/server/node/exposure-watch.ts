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
 * Re-evaluates how the ports are protected, closing or opening the gossip port and logging warnings
 * as needed. Protection can change on a reload, and whenever an access rule or tenant is written at
 * runtime. Every process runs a monitor, because workers hold the relay sessions.
 */
export class ExposureWatch {
  private config: ServerConfig
  private readonly parts: WatchedParts
  private logger: Logger | undefined
  /** The active warnings that have already been logged. */
  private warned: ReadonlySet<string> = new Set()

  constructor(config: ServerConfig, parts: WatchedParts) {
    this.config = config
    this.parts = parts
    parts.accessRules.watch(() => this.review())
    parts.tenants.watch(oncePerMicrotask(() => this.review()))
    this.review()
  }

  /**
   * The effective settings plus the rules and tenants created at runtime. All reports on port
   * exposure are based on this value.
   */
  get settings(): ServerConfig & PortSettings {
    const { accessRules, tenants } = this.parts
    return { ...this.config, made: { rules: accessRules.made, hasTenants: tenants.hasMade } }
  }

  reload(config: ServerConfig): void {
    this.config = config
    this.review()
  }

  /** Logs the current warnings and enables logging of new ones. */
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
