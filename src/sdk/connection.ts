import { isIP } from 'node:net'
import type { Stream } from '../yamux/session.ts'
import { ClientAddressReader } from './client-address.ts'
import { StreamDuplex } from './stream-duplex.ts'
import type { StreamDuplexOptions } from './stream-duplex.ts'

export interface ConnectionOptions extends StreamDuplexOptions {
  readonly endpoint: string
  readonly id: string
  /** The other end of the tunnel. */
  readonly tunnelPeer: string | undefined
  /** Whether the node waits for `confirm` before it passes on bytes of a TCP client. */
  readonly awaitsConfirmation: boolean
}

/**
 * A connection that a listener accepted: a request with its response, or a TCP connection. A
 * connection that breaks off emits 'error' before 'close'; a handler for that error is optional.
 */
export class Connection extends StreamDuplex {
  /** The endpoint that the client named. */
  readonly endpoint: string
  /** Unique among the connections of its listener. For logs. */
  readonly id: string
  /**
   * For a request, the address that connected to the Piko node: the client, or the load balancer in
   * front of the node. The node itself reports it, so clients cannot forge it. For a TCP
   * connection, whose client's address the tunnel does not carry, the address of the node.
   */
  remoteAddress: string | undefined
  private request: ClientAddressReader | undefined

  /** @internal */
  constructor(stream: Stream, options: ConnectionOptions) {
    super(stream, options)
    this.endpoint = options.endpoint
    this.id = options.id
    this.remoteAddress = options.tunnelPeer
    // Bytes before the confirmation were written by the node: the head of a request.
    if (options.awaitsConfirmation) this.request = new ClientAddressReader()
    setImmediate(() => {
      if (stream.receivedBytes === 0) this.request = undefined
      stream.confirm()
    })
    // An 'error' without a handler ends the process, and any client can break off its connection.
    this.on('error', () => {})
  }

  /** 'IPv4' or 'IPv6', as of `remoteAddress`. */
  get remoteFamily(): string | undefined {
    const family = isIP(this.remoteAddress ?? '')
    return family === 0 ? undefined : `IPv${family}`
  }

  protected override received(bytes: Uint8Array): void {
    if (this.request !== undefined) this.readAddress(this.request, bytes)
    super.received(bytes)
  }

  private readAddress(request: ClientAddressReader, bytes: Uint8Array): void {
    request.push(bytes)
    if (!request.isDone) return
    this.remoteAddress = request.address ?? this.remoteAddress
    this.request = undefined
  }
}
