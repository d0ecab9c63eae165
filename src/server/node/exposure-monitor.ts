import type { Logger } from '#io/log/logger.ts'
import { oncePerMicrotask } from '#io/net/loop/once-per-microtask.ts'
import type { AccessRules } from '../ingress/access/rules/access-rules.ts'
import type { ForwardingPolicy } from '../ingress/access/forwarding-policy.ts'
import type { GossipPort } from '../cluster/membership/gossip-port.ts'
import type { ServerConfig } from '../settings.ts'
import type { TenantDirectory } from '../base/tenants/tenant-directory.ts'
import {
  gossipBypassesAuth,
  exposureWarnings,
  openPortWarnings,
  type PortSettings,
} from './port-exposure.ts'

interface ExposureMonitorDeps {
  readonly accessRules: AccessRules
  readonly forwarding: ForwardingPolicy
  readonly tenants: TenantDirectory
  readonly gossipPort: Pick<GossipPort, 'setClosed'>
}

/**
 * Tracks which ports are protected by authentication. Logs warnings about unprotected ports, and
 * closes the gossip port while that port would let remote hosts bypass authentication. The check is
 * repeated on every reload and whenever an access rule or tenant changes at runtime. Every process
 * runs a monitor, because the relay sessions are in the workers.
 */
export class ExposureMonitor {
  private config: ServerConfig
  private readonly deps: ExposureMonitorDeps
  private logger: Logger | undefined
  /** The active warnings that have already been logged. */
  private loggedWarnings: ReadonlySet<string> = new Set()

  constructor(config: ServerConfig, deps: ExposureMonitorDeps) {
    this.config = config
    this.deps = deps
    deps.accessRules.watch(() => this.reevaluate())
    deps.tenants.watch(oncePerMicrotask(() => this.reevaluate()))
    this.reevaluate()
  }

  /**
   * The effective settings plus the access rules and tenants created at runtime. Every check for
   * unprotected ports uses this value.
   */
  get settings(): ServerConfig & PortSettings {
    const { accessRules, tenants } = this.deps
    return {
      ...this.config,
      runtime: { rules: accessRules.runtimeRules, hasTenants: tenants.hasRuntimeTenants },
    }
  }

  /**
   * Describes the restrictions that the node adds because of its access rules and TCP ports. The
   * command or reload that adds one reports it.
   */
  listImpliedRestrictions(): string[] {
    const { accessRules, forwarding } = this.deps
    return [
      ...forwarding.describeRuleDefaults(),
      ...accessRules.impliedRules.map(({ tenant, endpoint, impliedBy = '' }) => {
        const name = tenant === '' ? endpoint : `${tenant}/${endpoint}`
        return (
          `without proxy.auth, ${impliedBy} also restricts ${name} on the proxy port (see ` +
          `"piko rule list"; a rule of your own for ${name} overrides this)`
        )
      }),
    ]
  }

  reload(config: ServerConfig): void {
    this.config = config
    this.reevaluate()
  }

  /**
   * Logs the current warnings and enables logging of new ones. `skipOpenPorts` omits the ports that
   * are open now.
   */
  startLogging(logger: Logger, { skipOpenPorts }: { readonly skipOpenPorts: boolean }): void {
    const openPorts = skipOpenPorts ? [...openPortWarnings(this.settings)] : []
    const skipped = [...openPorts.map(({ text }) => text), ...this.listImpliedRestrictions()]
    this.loggedWarnings = new Set(skipped)
    this.logger = logger
    this.reevaluate()
  }

  private reevaluate(): void {
    const { settings, logger } = this
    this.deps.gossipPort.setClosed(gossipBypassesAuth(settings))
    if (logger === undefined) return
    const warnings = [
      ...exposureWarnings(settings),
      ...this.listImpliedRestrictions().map((text) => ({ text })),
    ]
    for (const { text, ...logFields } of warnings)
      if (!this.loggedWarnings.has(text)) logger.warn(text, logFields)
    this.loggedWarnings = new Set(warnings.map(({ text }) => text))
  }
}
