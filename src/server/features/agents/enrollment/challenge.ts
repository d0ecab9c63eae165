import type { Signer, SigningKeys } from './signing-keys.ts'

/** How long a proof can be replayed, and how far the clocks of nodes may differ. */
const CHALLENGE_MS = 120_000

const CHALLENGE = /^(\w{1,32})\.(\d{1,15})\.([\w-]{43})$/

/** A challenge that every node can check without having stored it: key id, time and signature. */
export function makeChallenge({ id, sign }: Signer, nowMs: number): string {
  return `${id}.${nowMs}.${sign(signedPart(String(nowMs)))}`
}

export function isFreshChallenge(challenge: string, keys: SigningKeys, nowMs: number): boolean {
  const [, id = '', time = '', signature = ''] = CHALLENGE.exec(challenge) ?? []
  const isFresh = Math.abs(nowMs - Number(time)) <= CHALLENGE_MS
  return isFresh && keys.verify(id, signedPart(time), signature) === true
}

/** No token begins like this, so the signature of a challenge is never that of a token. */
function signedPart(time: string): string {
  return `challenge ${time}`
}
