import type { Features, NodeFeature } from '#core/protocol/features.ts'
import type { MuxSharedState } from '#io/mux/mux-connection.ts'
import type { BackoffOptions } from '#std/backoff.ts'
import type { Stream } from '#core/yamux/session.ts'
import type { ConnectTarget } from '../connect/connect.ts'
import type { ClientLogger } from '../connect/connect-options.ts'
import type { DialQueue } from './dial-queue.ts'
import type { HandshakeInfo } from './handshake-info.ts'
import type { NodeWaitList } from './node-wait.ts'
import type { TokenFallback } from './token-fallback.ts'
import type { UpdateStatusSource } from './update-status-sender.ts'
import type { PikoError } from '../connect/piko-error.ts'

export interface ListenerTunnelOptions extends ConnectTarget {
  /** URL of the server's upstream port, such as `http://localhost:8001`. Its path is preserved. */
  readonly url: string
  readonly endpointId: string
  readonly runtime: MuxSharedState
  readonly backoff?: BackoffOptions
  /** Maximum receive window per stream. At least 256 KiB. */
  readonly windowBytesMax?: number
  /** How long a tunnel keeps its streams while its node is unresponsive. Default: two minutes. */
  readonly outageTimeoutMs?: number | undefined
  /** The tunnel is replaced before it reaches this age. Default: 0, which means never. */
  readonly maxAgeMs?: number | undefined
  /** The ping interval to request for a tunnel without streams. Default: five seconds. */
  readonly keepAliveMs?: number | undefined
  /** Returns `rotatesAtMs` of the listener's other tunnels. */
  readonly siblingRotationTimes?: () => readonly number[]
  readonly logger?: ClientLogger | undefined
  /**
   * Returns the IDs of the nodes that the listener's other tunnels are connected to. This tunnel
   * avoids those nodes.
   */
  readonly siblings?: () => readonly string[]
  /**
   * Returns the cluster size at which a node should ask the listener to open another tunnel. 0
   * means never.
   */
  readonly wantsNodes?: () => number
  /** Coordinates the tunnels that are waiting to redial. Shared by all tunnels in the process. */
  readonly nodeWaitList?: NodeWaitList
  /** Limits concurrent dials. Shared by all tunnels in the process. */
  readonly dialQueue?: DialQueue
  /** Returns an extra reconnect delay, so that other tunnels reconnect first. */
  readonly extraDelayMs?: () => number
  /** Whether the token comes from a file, which may be updated after startup. */
  readonly hasTokenFile?: boolean
  /** Runs before each dial. A rejection fails the dial, which is then retried. */
  readonly checkDial?: (() => Promise<void>) | undefined
  /** Chooses the token for each dial, in place of `token`. */
  readonly tokenFallback?: TokenFallback | undefined
  /** Returns log fields that tell the operator how to fix a rejection. */
  readonly getHintFields?: (reason: PikoError) => Readonly<Record<string, string>>
  /** Custom domains for the endpoint, as returned by parseHostPattern. */
  readonly hosts?: readonly string[] | undefined
  /** A feature that the node must support. Otherwise the tunnel is closed and dialled again. */
  readonly requiredFeature?: NodeFeature | undefined
  /** Set if the agent has automatic updates. */
  readonly updateStatus?: UpdateStatusSource | undefined
  /** The handshake headers that announce the listener to nodes. */
  readonly announcement?: Readonly<Record<string, string>>
}

/** Receives a tunnel's events. */
export interface ListenerTunnelHandler {
  /**
   * Called when a request or connection arrives. Attach a handler to the stream, or reset it,
   * before returning. `supportsHalfClose` is true if the client can half-close, which the Go Piko
   * does not support. `peerAddress` is the tunnel's remote address, and `features` are the node's.
   */
  accepted(
    stream: Stream,
    supportsHalfClose: boolean,
    peerAddress: string,
    features: Features<NodeFeature>,
  ): void
  onConnected(): void
  /** Called when a new session has replaced one that was nearing `maxAgeMs`. */
  onRotated?(): void
  /** Called when a node reports the cluster size. */
  onClusterSizeReported?(): void
  /** Called when a node accepts the handshake, before `onConnected`. */
  onHandshakeAccepted?(nodeInfo: HandshakeInfo): void
  /**
   * Called when the tunnel is lost or cannot be opened. The next attempt follows after `retryMs`.
   * With the code `draining`, the node has only stopped sending new requests, and open streams
   * continue.
   */
  onDisconnected(reason: PikoError, retryMs: number): void
  /** Called when the server permanently rejects this listener. No further callbacks follow. */
  onRejected(reason: PikoError): void
}
