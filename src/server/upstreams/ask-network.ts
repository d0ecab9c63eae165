import {
  ANSWER_BYTES_MAX,
  ANSWER_MS,
  asciiJson,
  encodeNetworkHeader,
  type NetworkAnswer,
  type NetworkQuestion,
  parseNetworkAnswer,
} from '../../protocol/network-header.ts'
import { ShortMessage } from '../../mux/short-message.ts'
import { DISREGARD } from './connection-pin.ts'
import type { LocalUpstream } from './upstream.ts'

/** Shorter than the 2 s timeout of the RPC between nodes that waits for this answer. */
const WAIT_MS = ANSWER_MS + 800

/**
 * Queries a network's agent. Returns undefined if the agent is too old to support queries, or does
 * not answer in time.
 */
export async function askNetwork(
  tunnel: LocalUpstream,
  question: NetworkQuestion,
): Promise<NetworkAnswer | undefined> {
  if (!tunnel.agent.features.has('network-services')) return undefined
  const stream = tunnel.open(DISREGARD, 'message')
  if (stream === undefined) return undefined
  return new Promise((resolve) => {
    const done = (text?: string): void => {
      clearTimeout(timer)
      if (text === undefined) stream.reset()
      resolve(parseNetworkAnswer(text ?? ''))
    }
    const timer = setTimeout(done, WAIT_MS)
    stream.attach(new ShortMessage(stream, ANSWER_BYTES_MAX, done))
    stream.write(encodeNetworkHeader({ kind: 'question' }))
    stream.write(Buffer.from(asciiJson(question)))
    stream.end()
  })
}
