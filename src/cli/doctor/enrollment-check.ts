import { hasServerCode } from '#sdk/connect/connect-error.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'
import { hasIdentityKey, loadName } from '#sdk/enrollment/state-dir.ts'
import { EnrolledAgent } from '#sdk/enrollment/enrolled-agent.ts'
import { readPikoToken } from '#io/jwt/piko-token.ts'
import { CheckError } from './check.ts'
import type { PikoTarget } from './tunnel-check.ts'

/** An agent's enrollment settings. The doctor never sends the join key. */
export interface EnrollmentTarget {
  readonly stateDir: string
  readonly name: string
  readonly hasJoinKey: boolean
}

/** Requests a token as the agent would, without changing its state directory or the cluster. */
export async function checkEnrollment(
  { url, tls, proxyUrl, timeoutMs }: PikoTarget,
  { stateDir, name, hasJoinKey }: EnrollmentTarget,
): Promise<{ readonly token: string; readonly detail: string }> {
  const enrollHint = hasJoinKey
    ? 'start the agent and check its log for a rejected join key; piko doctor does not test ' +
      'the join key'
    : 'give the agent a join key (connect.join_key_file), and start it'
  if (!hasIdentityKey(stateDir)) {
    const detail = `not enrolled: ${stateDir} has no private key that is visible to this user`
    throw new CheckError(detail, enrollHint)
  }
  const connectOptions = { url, tls: () => tls, proxyUrl, connectTimeoutMs: timeoutMs }
  const agent = new EnrolledAgent({
    ...connectOptions,
    stateDir,
    name,
    joinKey: () => '',
    isProbe: true,
  })
  const token = await agent.enrollment().catch((error: unknown) => {
    if (!(error instanceof PikoError) || error.status !== 403) throw error
    const text = error.message.replace(/^403: /, '')
    if (hasServerCode(error, 'approval-pending')) {
      throw new CheckError(`waiting: ${text}`, 'ask an operator to run piko device approve')
    }
    if (hasServerCode(error, 'agent-removed')) {
      const advice = 'ask an operator to run piko device delete, then enroll with a new join key'
      throw new CheckError(`removed: ${text}`, advice)
    }
    if (error.retryable) throw error
    if (loadName(stateDir) === undefined) {
      throw new CheckError('not enrolled: the cluster does not know this key pair', enrollHint)
    }
    throw new CheckError(
      'not enrolled any more: the cluster has lost this enrollment, or an operator cleared it',
      'start the agent. If the enrollment was lost, the agent waits for approval; if it was ' +
        'cleared, the agent needs a join key',
    )
  })
  return { token, detail: `enrolled as ${readPikoToken(token).identity.subject}` }
}
