/**
 * The path at which an agent enrolls and obtains its tokens (docs/reference/protocol.md).
 *
 *     agent ── GET ──────────────────────────────────────────────────▶ any node
 *           ◀─ {challenge} ───────────────────────────────────────────
 *           ── POST {name, public_key, challenge, signature, ─────────▶ any node
 *                    join_key?, machine?, platform?, receipt?}
 *           ◀─ {token, expires_in, receipt?} ─────────────────────────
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

/**
 * Formats the 409 error for a key pair that is already enrolled under another name. Agents parse
 * the name from this message.
 */
export function formatEnrolledAs(name: string): string {
  return `this key pair is enrolled as ${name}`
}

/**
 * Extracts the agent name from an error built by `formatEnrolledAs`. Returns undefined for any
 * other message.
 */
export function parseEnrolledAs(message: string): string | undefined {
  const name = /\bthis key pair is enrolled as ([a-z\d-]+)/.exec(message)?.[1]
  return name !== undefined && isAgentName(name) ? name : undefined
}

/**
 * Prefixes of the 403 errors for pending and removed agents. They must not change, because
 * `piko doctor` matches on them.
 */
export const PENDING_APPROVAL_MESSAGE = 'the agent waits for the approval of an operator'
export const AGENT_REMOVED_MESSAGE = 'an operator has removed the agent'

export const AGENT_NAME_RULE =
  'up to 63 lower-case letters, digits and single hyphens, with no hyphen at either end'

/**
 * Returns true if `name` is a DNS label without `--`. Excluding `--` prevents a name from matching
 * another agent's `{name}--*` endpoint pattern.
 */
export function isAgentName(name: string): boolean {
  return name.length <= 63 && /^[a-z\d]+(?:-[a-z\d]+)*$/.test(name)
}
