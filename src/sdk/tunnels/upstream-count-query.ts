import { TunnelSignal } from '#core/protocol/tunnel-signal.ts'
import type { Session } from '#core/yamux/session.ts'

const RESPONSE_TIMEOUT_MS = 2_000

/** Asks a node how many tunnels the listener's endpoint has in the cluster. */
export class UpstreamCountQuery {
  /** Receives the value of the node's `upstreamCount` signal. */
  onResponse: (count: number) => void = () => {}

  /** Resolves with undefined if the node does not respond in time. */
  async send(session: Session): Promise<number | undefined> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => resolve(undefined), RESPONSE_TIMEOUT_MS)
      this.onResponse = (count) => {
        clearTimeout(timer)
        resolve(count)
      }
      session.sendSignal(TunnelSignal.countUpstreams)
    })
  }
}
