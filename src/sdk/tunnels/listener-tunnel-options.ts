import type { Features, NodeFeature } from '../../protocol/features.ts'
import type { MuxShared } from '../../mux/mux-connection.ts'
import type { BackoffOptions } from '../../std/backoff.ts'
import type { Stream } from '../../yamux/session.ts'
import type { ConnectTarget } from '../connect/connect.ts'
import type { ClientLogger } from '../connect/connect-options.ts'
import type { DialQueue } from './dial-queue.ts'
import type { NodeFacts } from './node-facts.ts'
import type { NodeWait } from './node-wait.ts'
import type { PikoError } from '../connect/piko-error.ts'

export interface ListenerTunnelOptions extends ConnectTarget {
  /** The server's upstream port, `http://localhost:8001`; its path is kept. */
  readonly url: string
  readonly endpointId: string
  readonly runtime: MuxShared
  readonly backoff?: BackoffOptions
  /** The receive window of one stream, at least 256 KiB, which is the default. */
  readonly windowBytesMax?: number
  /** How long a tunnel whose node does not respond keeps its streams. Default: two minutes. */
  readonly outageTimeoutMs?: number | undefined
  readonly logger?: ClientLogger | undefined
  /** The nodes of the listener's other tunnels, which this one avoids. */
  readonly siblings?: () => readonly string[]
  /**
   * The size of the cluster from which on a node asks the listener to open another tunnel; 0:
   * never.
   */
  readonly wantsNodes?: () => number
  /** Shared by the tunnels of a program. */
  readonly nodeWait?: NodeWait
  /** Shared by the tunnels of a program. */
  readonly dials?: DialQueue
  /** An additional delay before this tunnel is dialled again, so that others come first. */
  readonly extraDelayMs?: () => number
  /** The token comes from a file, which may get a fresh one after the start. */
  readonly hasTokenFile?: boolean
  /** Fields for the log of a refusal: what the operator can do about it. */
  readonly adviceOn?: (reason: PikoError) => Readonly<Record<string, string>>
  /** Hosts that lead to the endpoint, in the form of parseHostPattern. */
  readonly hosts?: readonly string[] | undefined
  /** The listener does not serve through a node without this feature; it dials again. */
  readonly needs?: NodeFeature | undefined
  /** The listener's announcement to nodes, as fields of the handshake. */
  readonly announcement?: Readonly<Record<string, string>>
}

/** The events of a tunnel. */
export interface ListenerTunnelHandler {
  /**
   * A request or connection arrived: attach a handler to the stream, or reset it, before returning.
   * `halfCloses`: its client can end each direction separately, which the Go Piko does not
   * support. `peerAddress`: the other end of the tunnel. `features`: those of its node.
   */
  accepted(
    stream: Stream,
    halfCloses: boolean,
    peerAddress: string,
    features: Features<NodeFeature>,
  ): void
  connected(): void
  /** A node has reported the size of the cluster. */
  clusterSized?(): void
  /** A node has accepted the handshake. Before `connected`. */
  answered?(facts: NodeFacts): void
  /**
   * The tunnel was lost or could not be opened; the next attempt follows after `retryMs`. With the
   * code `draining` the node only accepts no new requests: open streams continue.
   */
  disconnected(reason: PikoError, retryMs: number): void
  /** The server refused this listener for good. The last call. */
  refused(reason: PikoError): void
}
