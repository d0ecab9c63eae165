import { type AuthConfig, isAuthEnabled } from '#io/auth/settings.ts'
import type { ForwardedPolicy } from '../../base/upstreams/upstream.ts'
import type { HostPolicy } from '../hosts/host-confinement.ts'
import type { AccessRules } from './rules/access-rules.ts'

interface ForwardingSettings {
  readonly auth: AuthConfig
  readonly forwarded: ForwardedPolicy | undefined
  readonly confineHost: boolean | undefined
}

/**
 * Decides how much of a client's `Host` and forwarded headers reaches services, from
 * `proxy.forwarded`, `proxy.confine_host` and their defaults.
 *
 * A client that chooses these headers can get around access control, so a node with `proxy.auth` or
 * an access rule defaults to strict mode and confined hosts. Any other node passes `Host` on, as
 * the Go Piko does.
 */
export class ForwardingPolicy {
  private readonly accessRules: Pick<AccessRules, 'hasExplicitRules'>
  private settings: ForwardingSettings
  private hasAuth: boolean

  constructor(settings: ForwardingSettings, accessRules: Pick<AccessRules, 'hasExplicitRules'>) {
    this.accessRules = accessRules
    this.settings = settings
    this.hasAuth = isAuthEnabled(settings.auth)
  }

  configure(settings: ForwardingSettings): void {
    this.settings = settings
    this.hasAuth = isAuthEnabled(settings.auth)
  }

  get hasAccessControl(): boolean {
    return this.hasAuth || this.accessRules.hasExplicitRules
  }

  get forwarded(): ForwardedPolicy {
    const { forwarded, confineHost } = this.settings
    return forwarded ?? (this.hasAccessControl || confineHost === true ? 'strict' : 'replace')
  }

  /** Hosts are confined only in strict mode: otherwise a raw TCP connection can carry any host. */
  get hosts(): HostPolicy {
    const { confineHost } = this.settings
    if (confineHost !== undefined) return confineHost ? 'assigned' : 'any'
    return this.hasAccessControl && this.forwarded === 'strict' ? 'assigned-or-named' : 'any'
  }

  /** Describes the defaults that apply only because the node has an access rule. */
  *describeRuleDefaults(): Generator<string> {
    if (this.hasAuth || !this.hasAccessControl) return
    if (this.settings.forwarded === undefined) {
      yield (
        'with an access rule, proxy.forwarded defaults to strict for all endpoints: identity ' +
        'headers from load balancers are removed, and raw TCP connections to HTTP listeners ' +
        'are refused (set proxy.forwarded to choose another mode)'
      )
    }
    if (this.hosts === 'assigned-or-named') {
      yield (
        'with an access rule, hosts are confined for all endpoints: a Host that does not ' +
        'belong to the endpoint is replaced (set proxy.confine_host: false to pass it on)'
      )
    }
  }
}
