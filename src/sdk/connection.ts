import { isIP } from 'node:net'
import type { Stream } from '#core/yamux/session.ts'
import { ClientAddressReader } from './client-address.ts'
import { HttpServerAdapter } from './http-server-adapter.ts'
import { StreamDuplex } from './stream-duplex.ts'
import type { StreamDuplexOptions } from './stream-duplex.ts'

export interface ConnectionOptions extends StreamDuplexOptions {
  readonly endpoint: string
  readonly id: string
  /** The IP address of the tunnel's remote end. */
  readonly tunnelPeer: string | undefined
  /**
   * Whether the node holds back a TCP client's bytes until the listener confirms the connection.
   */
  readonly needsConfirmation: boolean
}

/**
 * A connection accepted by a listener: either one HTTP request and its response, or a TCP
 * connection. An aborted connection emits 'error' before 'close'. Handling that error is optional.
 */
export class Connection extends StreamDuplex {
  /** The endpoint that the client requested. */
  readonly endpoint: string
  /** An ID for logging, unique among the listener's connections. */
  readonly id: string
  /**
   * For an HTTP request, the IP address that connected to the Piko node: the client, or the load
   * balancer in front of the node. The node reports it, so clients cannot forge it. For a TCP
   * connection it is the node's address, because the tunnel does not carry the client's.
   */
  remoteAddress: string | undefined
  private addressReader: ClientAddressReader | undefined
  private readonly httpAdapter: HttpServerAdapter

  /** @internal */
  constructor(stream: Stream, options: ConnectionOptions) {
    super(stream, options)
    this.httpAdapter = new HttpServerAdapter(this, stream)
    this.endpoint = options.endpoint
    this.id = options.id
    this.remoteAddress = options.tunnelPeer
    // A TCP client's bytes arrive only after `confirm`, so earlier bytes must be an HTTP request
    // head written by the node.
    if (options.needsConfirmation) this.addressReader = new ClientAddressReader()
    setImmediate(() => {
      if (stream.receivedBytes === 0) this.addressReader = undefined
      stream.confirm()
    })
    // An unhandled 'error' would crash the process, and any client can abort its connection.
    this.on('error', () => {})
  }

  /** The address family of `remoteAddress`: 'IPv4' or 'IPv6'. */
  get remoteFamily(): string | undefined {
    const family = isIP(this.remoteAddress ?? '')
    return family === 0 ? undefined : `IPv${family}`
  }

  /** @internal node:http calls this after its last response, even if the request is unread. */
  destroySoon(): void {
    this.httpAdapter.onLastResponse()
  }

  protected override received(bytes: Uint8Array): void {
    if (this.addressReader !== undefined) this.readAddress(this.addressReader, bytes)
    super.received(bytes)
    this.httpAdapter.onData()
  }

  /** @internal */
  protected override onPeerEnd(): void {
    super.onPeerEnd()
    this.httpAdapter.onPeerEnd()
  }

  private readAddress(addressReader: ClientAddressReader, bytes: Uint8Array): void {
    addressReader.push(bytes)
    if (!addressReader.isDone) return
    this.remoteAddress = addressReader.address ?? this.remoteAddress
    this.addressReader = undefined
  }
}
