import { decodeMessage, MessageWriter } from './codec.ts'
import type { DigestEntry } from './digest.ts'

/** A node's response to a probe: its own state and its view of the cluster. */
export interface ProbeResponse {
  /** The probed node's own entry. Its generation is 0 until it has claimed its ID. */
  readonly sender: DigestEntry
  /** All nodes that the probed node knows, with the versions of its replicas. */
  readonly nodes: readonly DigestEntry[]
}

const REQUEST_BYTES_MAX = 64

/**
 * Builds a probe request, which is an empty digest sent over TCP. A node of any release
 * answers with one digest entry per node, its own first, and does not change its state.
 */
export function buildProbeRequest(): Uint8Array {
  const counters = { digestEntries: 0, entries: 0 }
  return new MessageWriter(
    { kind: 'sync-ask', proof: 0, echoedProof: 0 },
    REQUEST_BYTES_MAX,
    counters,
  ).finish()
}

/** Parses the response to a probe request. Returns undefined if it is malformed. */
export function parseProbeResponse(bytes: Uint8Array): ProbeResponse | undefined {
  const message = decodeMessage(bytes)
  if (message?.kind !== 'sync-answer') return undefined
  const [sender] = message.digestEntries
  return sender && { sender, nodes: message.digestEntries }
}
