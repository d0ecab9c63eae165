import type {
  ListenerTunnelOptions,
  ListenerTunnelHandler,
} from '#sdk/tunnels/listener-tunnel-options.ts'
import { ListenerTunnel } from '#sdk/tunnels/listener-tunnel.ts'
import { BodyDecoder } from '#core/http1/body/body-decoder.ts'
import { requestBodyFraming } from '#core/http1/body/body-framing.ts'
import { parseRequestHead } from '#core/http1/head/head-parser.ts'
import { HeadReader } from '#core/http1/head/head-reader.ts'
import { HttpViolation } from '#core/http1/head/violation.ts'
import type { Logger } from '#io/log/logger.ts'
import { decodeLatin1 } from '#io/net/http/latin1.ts'
import { describeError } from '#std/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'

/** A listener that answers every request to its endpoint with the same fixed response. */
export class BenchUpstream implements ListenerTunnelHandler {
  private readonly tunnel: ListenerTunnel
  private readonly response: Uint8Array
  private readonly logger: Logger
  private resolveReady: () => void = () => {}
  private rejectReady: (reason: Error) => void = () => {}
  /** The reason for the most recent disconnect or rejection. */
  lastFailureReason: Error | undefined
  /** Resolves on the first successful connection. Rejects if the server rejects the listener. */
  readonly ready = new Promise<void>((resolve, reject) => {
    this.resolveReady = resolve
    this.rejectReady = reject
  })

  /** Creates an upstream that always sends `response`, a raw HTTP response with head and body. */
  constructor(options: ListenerTunnelOptions, response: Uint8Array, logger: Logger) {
    this.tunnel = new ListenerTunnel(options, this)
    this.response = response
    this.logger = logger
  }

  get isConnected(): boolean {
    return this.tunnel.isConnected
  }

  start(): void {
    this.tunnel.start()
  }

  close(): void {
    this.tunnel.destroy()
  }

  // ListenerTunnelHandler callbacks.

  accepted(stream: Stream): void {
    stream.attach(new BenchRequest(stream, this.response))
  }

  onConnected(): void {
    this.resolveReady()
  }

  onDisconnected(reason: Error): void {
    this.lastFailureReason = reason
    this.logger.debug('upstream disconnected', { reason: describeError(reason) })
  }

  onRejected(reason: Error): void {
    this.lastFailureReason = reason
    this.rejectReady(reason)
  }
}

const HEAD_BYTES_MAX = 64 * 1024

/** Reads one complete request, then sends a fixed response. */
class BenchRequest implements StreamHandler {
  private readonly stream: Stream
  private readonly response: Uint8Array
  private readonly headReader = new HeadReader(HEAD_BYTES_MAX, decodeLatin1)
  private body: BodyDecoder | undefined

  constructor(stream: Stream, response: Uint8Array) {
    this.stream = stream
    this.response = response
  }

  data(bytes: Uint8Array): void {
    if (this.body === undefined) this.readHead(bytes)
    else this.readBody(this.body, bytes)
    this.stream.consumed(bytes.length)
  }

  /** Called if the client closes the stream before the response is sent. */
  end(): void {
    this.stream.reset()
  }

  drain(): void {}

  reset(): void {}

  private readHead(bytes: Uint8Array): void {
    const progress = this.headReader.push(bytes)
    if (progress.kind === 'more') return
    const head =
      progress.kind === 'head'
        ? parseRequestHead(progress.text, progress.bytes)
        : progress.violation
    const framing = head instanceof HttpViolation ? head : requestBodyFraming(head)
    if (framing instanceof HttpViolation || progress.kind !== 'head') return this.stream.reset()
    this.body = new BodyDecoder(
      framing,
      { data: () => {}, end: () => this.respond() },
      { decodeLatin1, trailerBytesMax: HEAD_BYTES_MAX },
    )
    this.readBody(this.body, progress.rest)
  }

  private readBody(body: BodyDecoder, bytes: Uint8Array): void {
    body.push(bytes)
    if (body.violation !== undefined) this.stream.reset()
  }

  private respond(): void {
    this.stream.write(this.response)
    this.stream.end()
  }
}
