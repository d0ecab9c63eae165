import type { Verdict } from '#io/auth/tokens/jwt-verifier.ts'
import { unverifiedClaims } from '#io/jwt/unverified-claims.ts'
import { agentKey, splitAgentKey } from '../agent-record.ts'
import type { EnrolledAgent, AgentIndex } from './agent-index.ts'
import type { Signer, SigningKeys } from './signing-keys.ts'

/**
 * The fixed prefix of every agent token's header. Its length is a multiple of 3, so its base64url
 * encoding does not depend on what follows, and tokens can be recognized without decoding.
 */
const HEADER_PREFIX = '{"typ":"piko-agent+jwt",'
const TOKEN_PREFIX = Buffer.from(HEADER_PREFIX).toString('base64url')
const HEADER_PATTERN = /^\{"typ":"piko-agent\+jwt","alg":"HS256","kid":"(\w+)"\}$/

interface AgentClaims extends Readonly<Record<string, unknown>> {
  readonly sub: string
  readonly iat: number
  readonly exp: number
  readonly piko: {
    readonly listen: readonly string[]
    readonly tenant_id?: string
    readonly public_key: string
    /** The agent's machine ID. */
    readonly machine?: string
  }
}

interface TokenOptions {
  readonly nowMs: number
  readonly lifetimeMs: number
  /** The machine ID, or '' if the agent sent none. */
  readonly machine: string
}

/** Signs a JWT (RFC 7519) for an enrolled agent. It is only accepted on upstream ports. */
export function signAgentToken(
  { key, agent }: EnrolledAgent,
  signer: Signer,
  { nowMs, lifetimeMs, machine }: TokenOptions,
): string {
  const { tenantId, name } = splitAgentKey(key)
  const tenantClaim = tenantId !== '' && { tenant_id: tenantId }
  const claims: AgentClaims = {
    sub: name,
    iat: Math.floor(nowMs / 1_000),
    exp: Math.ceil((nowMs + lifetimeMs) / 1_000),
    piko: { listen: agent.listen, ...tenantClaim, public_key: agent.publicKey, machine },
  }
  const jsonSegments = [
    `${HEADER_PREFIX}"alg":"HS256","kid":"${signer.id}"}`,
    JSON.stringify(claims),
  ]
  const signingInput = jsonSegments.map((part) => Buffer.from(part).toString('base64url')).join('.')
  return `${signingInput}.${signer.sign(signingInput)}`
}

/**
 * The result for a token that cannot be verified yet, because its signing key or agent record may
 * not have been replicated to this node. The agent retries.
 */
const NOT_YET_REPLICATED: Verdict = { refused: 'early-token' }

/**
 * Verifies an agent token and returns its grant or a refusal. Returns undefined for any other kind
 * of token. The grant is based on the agent's current record, so removing an agent revokes all its
 * tokens. No JSON is parsed until the signature has been verified.
 */
export function verifyAgentToken(
  token: string,
  { keys, agentIndex }: { readonly keys: SigningKeys; readonly agentIndex: AgentIndex },
  nowMs: number,
): Verdict | undefined {
  if (!token.startsWith(TOKEN_PREFIX)) return undefined
  const [header = '', payload = '', ...rest] = token.split('.')
  const keyId = HEADER_PATTERN.exec(Buffer.from(header, 'base64url').toString())?.[1] ?? ''
  const isSignatureValid = keys.verify(keyId, `${header}.${payload}`, rest.join('.'))
  if (isSignatureValid !== true)
    return isSignatureValid === undefined ? NOT_YET_REPLICATED : { refused: 'invalid-token' }
  const { sub, iat, exp, piko } = unverifiedClaims(token) as AgentClaims
  if (exp * 1_000 <= nowMs) return { refused: 'expired-token' }
  const key = agentKey({ tenantId: piko.tenant_id ?? '', name: sub })
  const agent = agentIndex.get(key)
  if (agent?.publicKey !== piko.public_key || agent.state === 'pending') return NOT_YET_REPLICATED
  if (agentIndex.isRevoked({ key, agent })) return { refused: 'revoked-token' }
  return {
    listen: agent.listen,
    connect: [],
    hosts: [],
    admin: undefined,
    agentPublicKey: agent.publicKey,
    agentMachine: piko.machine,
    subject: sub,
    issuedAtMs: iat * 1_000,
    tenantId: piko.tenant_id,
    expiresAtMs: exp * 1_000,
    keyFingerprint: keyId,
  }
}
