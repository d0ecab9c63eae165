/**
 * The exchange in which an agent enrolls and gets its tokens (docs/reference/protocol.md).
 *
 *     agent ── GET ──────────────────────────────────────────────────▶ any node
 *           ◀─ {challenge} ───────────────────────────────────────────
 *           ── POST {name, public_key, challenge, signature, ─────────▶ any node
 *                    join_key?, machine?, platform?, receipt?}
 *           ◀─ {token, expires_in, receipt?} ─────────────────────────
 *
 * The challenge carries the time of a node, so the agent needs no clock.
 */
export const ENROLLMENT_PATH = '/piko/v1/enroll'

/** The longest body of a request or a response. */
export const ENROLLMENT_BYTES_MAX = 16_384

/** The members of a request that its signature covers. */
export interface EnrollmentProof {
  readonly challenge: string
  readonly name: string
  /** Differs between machines that run at the same time. Nodes notice copies by it. */
  readonly machine?: string | undefined
}

/** The text that an agent signs with Ed25519. No member contains a line break. */
export function signedText({ challenge, name, machine = '' }: EnrollmentProof): string {
  return `piko-enroll-v1\n${challenge}\n${name}\n${machine}`
}

/** The error of the 409 for a key pair that asks under another name. Agents read the name in it. */
export function enrolledAsText(name: string): string {
  return `this key pair is enrolled as ${name}`
}

/** Undoes `enrolledAsText`, also within a longer message; undefined for any other text. */
export function enrolledNameIn(message: string): string | undefined {
  const name = /\bthis key pair is enrolled as ([a-z\d-]+)/.exec(message)?.[1]
  return name !== undefined && isAgentName(name) ? name : undefined
}

/** How two errors of a 403 begin in every release. `piko doctor` tells them apart. */
export const WAITING_TEXT = 'the agent waits for the approval of an operator'
export const REMOVED_TEXT = 'an operator has removed the agent'

export const AGENT_NAME_RULE =
  'up to 63 lower-case letters, digits and single hyphens, with no hyphen at either end'

/** A DNS label without `--`, so that no name is the beginning of another one's `{name}--*`. */
export function isAgentName(name: string): boolean {
  return name.length <= 63 && /^[a-z\d]+(?:-[a-z\d]+)*$/.test(name)
}
