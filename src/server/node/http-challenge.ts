import type { LocalReply } from '#io/net/http/local-reply.ts'
import { normalizeHost } from '#std/host-name.ts'
import type { AcmeChallenges } from '../ingress/certificates/port-tls.ts'

const CHALLENGE_PATH = '/.well-known/acme-challenge/'

/**
 * Returns the response to a pending ACME HTTP-01 challenge (RFC 8555 §8.3). Returns undefined for
 * any other request, including unknown challenges, which may belong to an upstream service. The
 * proxy port also answers challenges, because a load balancer may handle port 80 itself and
 * redirect to HTTPS, and CAs follow that redirect.
 */
export function httpChallengeReply(
  { host, target }: { readonly host: string; readonly target: string },
  challenges: Pick<AcmeChallenges, 'getKeyAuthorization'>,
): LocalReply | undefined {
  if (!target.startsWith(CHALLENGE_PATH)) return undefined
  const body = challenges.getKeyAuthorization(
    normalizeHost(host),
    target.slice(CHALLENGE_PATH.length),
  )
  if (body === undefined) return undefined
  const headers = { 'Content-Type': 'application/octet-stream' }
  return { status: 200, error: '', kind: 'empty', body, headers }
}
