/**
 * The path at which an agent enrolls and obtains its tokens (docs/reference/protocol.md).
 *
 *     agent ── GET ──────────────────────────────────────────────────▶ any node
 *           ◀─ {challenge} ───────────────────────────────────────────
 *           ── POST {name, public_key, challenge, signature, ─────────▶ any node
 *                    join_key?, machine?, platform?, receipt?}
 *           ◀─ {token, expires_in, receipt?, warning?} ───────────────
 *
 * The challenge contains a node's timestamp, so the agent needs no accurate clock.
 */
export const ENROLLMENT_PATH = '/piko/v1/enroll'

/** Maximum size of an enrollment request or response body. */
export const ENROLLMENT_BYTES_MAX = 16_384

/** The request properties that the signature covers. */
export interface EnrollmentProof {
  readonly challenge: string
  readonly name: string
  /**
   * A machine identifier, which lets nodes detect cloned agents that run concurrently on different
   * machines.
   */
  readonly machine?: string | undefined
}

/** Builds the string that an agent signs with Ed25519. None of the parts contains a line break. */
export function buildSignedMessage({ challenge, name, machine = '' }: EnrollmentProof): string {
  return `piko-enroll-v1\n${challenge}\n${name}\n${machine}`
}

export const AGENT_NAME_RULE =
  'up to 63 lower-case letters, digits and single hyphens, with no hyphen at either end'

/**
 * Returns true if `name` is a DNS label without `--`. Excluding `--` prevents a name from matching
 * another agent's `{name}--*` endpoint pattern.
 */
export function isAgentName(name: string): boolean {
  return name.length <= 63 && /^[a-z\d]+(?:-[a-z\d]+)*$/.test(name)
}
