import { type LocalReply, requestError } from '../../../net/http/local-reply.ts'

const CHALLENGE = /^www-authenticate$/i

/**
 * One reply from those of all methods of a rule: the first that is no 401, such as a redirect to a
 * login; otherwise the first, with the challenges of all (RFC 9110 §11.6.1).
 */
export function joinChallenges(replies: readonly LocalReply[]): LocalReply {
  const [first = requestError(401, 'missing authorization'), second] = replies
  const other = replies.find(({ status }) => status !== 401)
  if (other !== undefined || second === undefined) return other ?? first
  const named = new Set(replies.flatMap((reply) => challengesOf(reply)))
  // Clients read the first challenge of a scheme only, and some the first of all.
  const bearers = [...named].filter((challenge) => challenge.startsWith('Bearer '))
  if (bearers.length > 0) named.delete('Bearer')
  const others = Object.entries(first.fields ?? {}).filter(([name]) => !CHALLENGE.test(name))
  const all = [...new Set([...bearers, ...named])]
  return { ...first, fields: { ...Object.fromEntries(others), 'WWW-Authenticate': all } }
}

/** A 401 of Piko's that names none asks for a bearer token. */
function challengesOf({ fields = {} }: LocalReply): string[] {
  const named = Object.entries(fields).filter(([name]) => CHALLENGE.test(name))
  return named.length === 0 ? ['Bearer'] : named.flatMap(([, values]) => values)
}
