import { decodeMessage, MessageWriter } from './codec.ts'
import type { DigestEntry } from './digest.ts'

/** What the node at an address says of itself and of the cluster. */
export interface Survey {
  /** Its generation is 0 until it has taken its id. */
  readonly sender: DigestEntry
  /** All nodes that it knows, with the versions that it holds. */
  readonly nodes: readonly DigestEntry[]
}

const ASK_BYTES_MAX = 64

/**
 * The message of a stream that asks for a survey: a digest without entries. A node of any release
 * answers it with an entry of each node, its own first, and learns nothing from it.
 */
export function surveyAsk(): Uint8Array {
  const tally = { digestEntries: 0, entries: 0 }
  return new MessageWriter({ kind: 'sync-ask', proof: 0, echo: 0 }, ASK_BYTES_MAX, tally).finish()
}

/** Undefined when the bytes are no answer to `surveyAsk`. */
export function readSurvey(bytes: Uint8Array): Survey | undefined {
  const message = decodeMessage(bytes)
  if (message?.kind !== 'sync-answer') return undefined
  const [sender] = message.digestEntries
  return sender && { sender, nodes: message.digestEntries }
}
