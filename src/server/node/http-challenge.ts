import type { LocalReply } from '../../net/http/local-reply.ts'
import { hostNameOf } from '../../std/host-name.ts'
import type { Challenges } from '../certificates/port-tls.ts'

const CHALLENGE_PATH = '/.well-known/acme-challenge/'

/**
 * The reply to a pending challenge of HTTP-01 (RFC 8555 §8.3). Undefined for all other requests,
 * also for unknown challenges, which may be those of a service. The proxy port replies too, since
 * authorities follow the redirect to https of a load balancer that keeps port 80 for itself.
 */
export function httpChallengeReply(
  { host, target }: { readonly host: string; readonly target: string },
  challenges: Pick<Challenges, 'keyAuthorizationOf'>,
): LocalReply | undefined {
  if (!target.startsWith(CHALLENGE_PATH)) return undefined
  const body = challenges.keyAuthorizationOf(hostNameOf(host), target.slice(CHALLENGE_PATH.length))
  if (body === undefined) return undefined
  const fields = { 'Content-Type': 'application/octet-stream' }
  return { status: 200, error: '', kind: 'empty', body, fields }
}
