import type { KeyHolder, KeySharing } from '#io/auth/keys/key-sharing.ts'
import { type ProblemDetails, PROBLEMS_PER_CODE_MAX } from '../../base/problems/problem-list.ts'

const CONSEQUENCE = 'a token without a tenant claim is valid for each of them'
const NAMED_TENANTS_MAX = 5

/**
 * Returns the warning for a tenant that was just written, if it shares a key. The warning names no
 * other tenant, because the caller may have access to this tenant only.
 */
export function getKeyReuseWarning(keySharing: KeySharing, id: string): string | undefined {
  const sharers = keySharing.findSharers(`tenant ${id}`)
  if (sharers.length === 0) return undefined
  const ports = listPorts(sharers)
  const others = [...(sharers.length - ports.length > 1 ? ['another tenant'] : []), ...ports]
  return (
    `the tenant ${JSON.stringify(id)} shares a key with ${others.join(', ')}, so ` +
    `${CONSEQUENCE}; ${describeRemedy(id)}`
  )
}

/** Reports the tenants that are not isolated because they share a key. */
export function findKeyReuseProblems(keySharing: KeySharing): ProblemDetails[] {
  // Keyed by subject, because holders that share several keys are one problem.
  const problems = new Map<string, ProblemDetails>()
  for (const sharers of keySharing.listSharedKeys()) {
    const isLast = problems.size === PROBLEMS_PER_CODE_MAX - 1
    const subject = isLast ? '…' : describeHolders(sharers)
    const text = isLast
      ? 'Further keys are shared, and will be listed once these are fixed.'
      : `The same key is used by ${subject}, so ${CONSEQUENCE}.`
    problems.set(subject, { code: 'tenant-key-shared', subject, text, remedy: describeRemedy() })
    if (isLast) break
  }
  return [...problems.values()]
}

function listPorts(holders: readonly KeyHolder[]): string[] {
  const ports = holders.filter(({ tenantId }) => tenantId === undefined)
  return ports.map(({ owner }) => `${owner}.auth`).sort()
}

function describeHolders(holders: readonly KeyHolder[]): string {
  const ids = holders.map(({ tenantId }) => tenantId).filter((id) => id !== undefined)
  const names = ids.slice(0, NAMED_TENANTS_MAX).sort().join(', ')
  const omitted = ids.length > NAMED_TENANTS_MAX ? [`${ids.length - NAMED_TENANTS_MAX} more`] : []
  const tenants = `${ids.length === 1 ? 'tenant' : 'tenants'} ${names}`
  return [tenants, ...omitted, ...listPorts(holders)].join(' and ')
}

function describeRemedy(id = '<tenant>'): string {
  return (
    `to isolate a tenant, issue its tokens with your own key and "piko token create --tenant ` +
    `${id}", then run "piko tenant update ${id} --unset auth" (in the config file, remove its ` +
    'auth section); if a tenant signs its own tokens, give it a key that nobody else uses with ' +
    '"piko tenant update", and replace the shared key wherever else it is used'
  )
}
