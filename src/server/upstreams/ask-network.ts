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

/** Less than the 2 s of a call between nodes, which waits for the answer. */
const WAIT_MS = ANSWER_MS + 800

/** Asks the agent of a network. Undefined: it is too old for that, or gave no answer in time. */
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
