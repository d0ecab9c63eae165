import { EXPIRING_TOKENS_MAX, expiresSoon, type TokenUse } from '#io/auth/tokens/expiring-tokens.ts'
import type { Grant } from '#io/auth/tokens/grant.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import { createCallHandler, defineCall, parseNoBody } from '../../cluster/rpc/call.ts'
import { defineFeature, type NodeServices } from '../feature.ts'

/** How often the primary collects the tokens of tunnels and clients from all processes. */
const POLL_INTERVAL_MS = 5_000
const CLAIM_LENGTH_MAX = 100

const CLEARING_HINT =
  "the warning clears a day after the old token's last use, or when you revoke it"
const REMEDIES = {
  admin: `issue a new token with "piko token create --admin" and log in with it; ${CLEARING_HINT}`,
  client: `issue a new token with "piko token create" and give it to the client; ${CLEARING_HINT}`,
  agent:
    'issue a new token with "piko token create" and restart the agent with it (for a service, ' +
    'run its install command again), or enroll the agent so that it renews its own tokens',
} as const

interface TokenReport {
  readonly role: keyof typeof REMEDIES
  /** The claims that identify the token, such as `sub "pump", jti "42"`. */
  readonly claims: string
  readonly hasTenant: boolean
  readonly expiresAtMs: number
}

const EXPIRING_TOKENS_CALL = defineCall<null, readonly TokenReport[]>({
  name: 'expiring-tokens',
  parse: parseNoBody,
  merge: (results) => selectMostUrgent(results.flat()),
})

/** Reports the problem `token-expiring` for each token that is in use and expires soon. */
export const tokenWarnings = defineFeature({
  build: (node, primary) => {
    const { adminGate, proxyGate, revokedTokens } = node.authentication
    const report = (role: TokenReport['role'], uses: readonly TokenUse[]): TokenReport[] =>
      uses
        .filter(({ grant, tenantId }) => !revokedTokens.has(grant, tenantId))
        .map((use) => toReport(role, use))
    const handlers = [
      createCallHandler(EXPIRING_TOKENS_CALL, () =>
        selectMostUrgent([
          ...report('agent', findTunnelTokens(node)),
          ...report('client', proxyGate.expiringTokens.list(Date.now())),
        ]),
      ),
    ]
    if (primary === undefined) return { handlers }

    let polledProblems: readonly ProblemDetails[] = []
    // Admin tokens are not polled, so that the doctor's first run already reports its own token.
    primary.problems.watch(() => [
      ...report('admin', adminGate.expiringTokens.list(Date.now())).map(toProblem),
      ...polledProblems,
    ])
    const stopPolling = SYSTEM_TIMERS.every(POLL_INTERVAL_MS, () => {
      node.calls.call(node.nodeId, EXPIRING_TOKENS_CALL, null).then(
        (reports) => void (polledProblems = reports.map(toProblem)),
        // Keep the previous result while a worker is unresponsive.
        () => {},
      )
    })
    return { handlers, beginShutdown: stopPolling, close: stopPolling }
  },
})

function findTunnelTokens({ upstream }: NodeServices): TokenUse[] {
  const nowMs = Date.now()
  const uses = new Map<Grant, TokenUse>()
  for (const { grant, tenantId } of upstream.tunnels.all()) {
    if (grant !== undefined && expiresSoon(grant, nowMs)) uses.set(grant, { grant, tenantId })
    if (uses.size === EXPIRING_TOKENS_MAX) break
  }
  return [...uses.values()]
}

/** Deduplicates and sorts by expiry. The operator's own tokens precede those of tenants. */
function selectMostUrgent(reports: readonly TokenReport[]): TokenReport[] {
  return [...new Map(reports.map((report) => [getSubject(report), report])).values()]
    .toSorted((a, b) => Number(a.hasTenant) - Number(b.hasTenant) || a.expiresAtMs - b.expiresAtMs)
    .slice(0, EXPIRING_TOKENS_MAX)
}

function toReport(role: TokenReport['role'], { grant, tenantId }: TokenUse): TokenReport {
  const claims = Object.entries({ sub: grant.subject, jti: grant.tokenId, tenant: tenantId })
    .flatMap(([name, value]) => (value ? [`${name} ${quoteClaim(value)}`] : []))
    .join(', ')
  const { expiresAtMs } = grant
  return { role, claims: claims || 'no sub or jti', hasTenant: tenantId !== '', expiresAtMs }
}

/** Tenants choose their own claims, which end up in the operator's terminal. */
function quoteClaim(value: string): string {
  return JSON.stringify(value.slice(0, CLAIM_LENGTH_MAX).replaceAll(/\p{C}/gu, '?'))
}

function getSubject({ role, claims }: TokenReport): string {
  return `${role} token (${claims})`
}

function toProblem(report: TokenReport): ProblemDetails {
  const subject = getSubject(report)
  const text = `the ${subject} expires at ${new Date(report.expiresAtMs).toISOString()}`
  return { code: 'token-expiring', subject, text, remedy: REMEDIES[report.role] }
}
