import { hasFixedKeys } from '#io/auth/keys/key-sources.ts'
import type { AuthConfig } from '#io/auth/settings.ts'
import { type KeyHolder, type SharedKey, KeyHolderIndex } from '#io/auth/keys/key-holder-index.ts'
import { type ProblemDetails, PROBLEMS_PER_CODE_MAX } from '../../base/problems/problem-list.ts'
import type { NodeServices } from '../feature.ts'

const CONSEQUENCE = 'a token without a tenant claim is valid for each of them'

/** Warns about tenants that are not isolated because they share a key. Primary process only. */
export class KeyReuseWarnings {
  private readonly node: NodeServices
  private readonly index = new KeyHolderIndex()

  constructor(node: NodeServices) {
    this.node = node
    for (const port of ['proxy', 'upstream', 'admin'] as const)
      this.set('port', `${port}.auth`, node.config[port].auth)
    for (const { id, auth } of node.tenants.all()) this.set('tenant', id, auth)
  }

  /** Updates a holder's keys. Call this after `Authentication` has loaded the auth section. */
  set(kind: KeyHolder['kind'], name: string, auth: AuthConfig | undefined): void {
    const source = auth && this.node.authentication.getKeySource(auth)
    if (auth === undefined || source === undefined) this.index.delete(kind, name)
    else this.index.set({ kind, name, auth, source, isFixed: hasFixedKeys(auth) })
  }

  /**
   * Returns the warning for a tenant that was just written. It names no other tenant, because the
   * caller may have access to this tenant only.
   */
  getWarning(id: string): string | undefined {
    const sharedKey = this.index.find(id)
    if (sharedKey === undefined) return undefined
    const others = [...(sharedKey.tenantCount > 1 ? ['another tenant'] : []), ...sharedKey.ports]
    return (
      `the tenant ${JSON.stringify(id)} shares a key with ${others.join(', ')}, so ` +
      `${CONSEQUENCE}; ${describeRemedy(id)}`
    )
  }

  getProblems(): ProblemDetails[] {
    // Keyed by subject, because holders that share several keys are one problem.
    const problems = new Map<string, ProblemDetails>()
    for (const sharedKey of this.index.list()) {
      const isLast = problems.size === PROBLEMS_PER_CODE_MAX - 1
      const subject = isLast ? '…' : describeHolders(sharedKey)
      const text = isLast
        ? 'Further keys are shared, and will be listed once these are fixed.'
        : `The same key is used by ${subject}, so ${CONSEQUENCE}.`
      problems.set(subject, { code: 'tenant-key-shared', subject, text, remedy: describeRemedy() })
      if (isLast) break
    }
    return [...problems.values()]
  }
}

function describeHolders({ tenantIds, tenantCount, ports }: SharedKey): string {
  const omittedCount = tenantCount - tenantIds.length
  const tenants = `${tenantCount === 1 ? 'tenant' : 'tenants'} ${tenantIds.join(', ')}`
  return [tenants, ...(omittedCount > 0 ? [`${omittedCount} more`] : []), ...ports].join(' and ')
}

function describeRemedy(id = '<tenant>'): string {
  return (
    `to isolate a tenant, issue its tokens with your own key and "piko token create --tenant ` +
    `${id}", then run "piko tenant update ${id} --unset auth" (in the config file, remove its ` +
    'auth section); if a tenant signs its own tokens, give it a key that nobody else uses with ' +
    '"piko tenant update", and replace the shared key wherever else it is used'
  )
}
