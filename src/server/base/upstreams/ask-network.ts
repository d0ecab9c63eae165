import {
  QUERY_RESPONSE_BYTES_MAX,
  QUERY_RESPONSE_TIMEOUT_MS,
  toAsciiJson,
  encodeNetworkHeader,
  type NetworkQueryResponse,
  type NetworkQuery,
  parseNetworkQueryResponse,
} from '#core/protocol/network-header.ts'
import { ShortMessageReader } from '#io/mux/short-message.ts'
import { NOOP_STREAM_HANDLER } from './connection-pin.ts'
import type { LocalUpstream } from './upstream.ts'

/**
 * The timeout for the agent's answer. It must be shorter than the 2 s timeout of the node-to-node
 * RPC that waits for it.
 */
const TIMEOUT_MS = QUERY_RESPONSE_TIMEOUT_MS + 800

/**
 * Sends a query to the agent of a network endpoint. Returns undefined if the agent is too old to
 * support queries, or does not answer in time.
 */
export async function queryNetwork(
  tunnel: LocalUpstream,
  query: NetworkQuery,
): Promise<NetworkQueryResponse | undefined> {
  if (!tunnel.announcement.features.has('network-services')) return undefined
  const stream = tunnel.open(NOOP_STREAM_HANDLER, 'message')
  if (stream === undefined) return undefined
  return new Promise((resolve) => {
    const done = (text?: string): void => {
      clearTimeout(timer)
      if (text === undefined) stream.reset()
      resolve(parseNetworkQueryResponse(text ?? ''))
    }
    const timer = setTimeout(done, TIMEOUT_MS)
    stream.attach(new ShortMessageReader(stream, QUERY_RESPONSE_BYTES_MAX, done))
    stream.write(encodeNetworkHeader({ kind: 'question' }))
    stream.write(Buffer.from(toAsciiJson(query)))
    stream.end()
  })
}
