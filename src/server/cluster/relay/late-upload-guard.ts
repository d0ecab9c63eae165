import { YamuxError } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'

/** A splice's handlers for the relay stream and for the tunnel stream. */
interface SplicedHandlers {
  readonly handlerA: StreamHandler
  readonly handlerB: StreamHandler
}

interface GuardedSplice extends SplicedHandlers {
  readonly relayStream: Stream
  readonly tunnel: Stream
  /** An upgraded connection is exempt, since it may carry data long after the service's FIN. */
  readonly isUpgraded: () => boolean
  readonly isDraining: () => boolean
}

/**
 * Stops a relayed upload that continues after its response, once the tunnel is draining or the
 * listener leaves the end of it unread. The relaying node can see neither, and the listener's
 * connection would stay open. Returns the splice's new handlers.
 */
export function guardLateUpload(splice: GuardedSplice): SplicedHandlers {
  const handlerA = new GuardedHandler(splice, splice.handlerA)
  splice.relayStream.attach(handlerA)
  return { handlerA, handlerB: new GuardedHandler(splice, splice.handlerB) }
}

/** Checks the upload after each event of one stream, since either stream may end first. */
class GuardedHandler implements StreamHandler {
  private readonly splice: GuardedSplice
  private readonly handler: StreamHandler

  constructor(splice: GuardedSplice, handler: StreamHandler) {
    this.splice = splice
    this.handler = handler
  }

  data(bytes: Uint8Array): void {
    this.handler.data(bytes)
    const { relayStream, tunnel, handlerB, isDraining } = this.splice
    if (!this.isAnswered || !isDraining()) return
    tunnel.reset()
    handlerB.reset(new YamuxError('ended'))
    relayStream.finish()
  }

  end(): void {
    this.handler.end()
    const { relayStream, tunnel } = this.splice
    // Unlike `end`, `finish` gives up if the listener never reads the queued bytes.
    if (this.isAnswered && relayStream.peerEnded && tunnel.queuedBytes > 0) tunnel.finish()
  }

  drain(): void {
    this.handler.drain()
  }

  onUnresponsive(error: YamuxError): void {
    this.handler.onUnresponsive?.(error)
  }

  reset(error: YamuxError): void {
    this.handler.reset(error)
  }

  private get isAnswered(): boolean {
    const { tunnel, isUpgraded } = this.splice
    return tunnel.peerEnded && !tunnel.isClosed && !isUpgraded()
  }
}
