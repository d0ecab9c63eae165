import type { ServerConfig } from '../../../settings.ts'
import { hasDns, type ChallengeType } from '../settings.ts'

/** The types of challenge that a node uses, in the order in which it tries them. */
export function challengesOf({ acme, proxy }: ServerConfig): readonly ChallengeType[] {
  if (acme.challenges.length > 0) return [...new Set(acme.challenges)] as ChallengeType[]
  return [
    ...(hasDns(acme.dns) ? (['dns-01'] as const) : []),
    'tls-alpn-01',
    ...(proxy.redirectAddr === undefined ? [] : (['http-01'] as const)),
  ]
}
