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
  const { relayStream, tunnel, handlerA, handlerB, isUpgraded, isDraining } = splice
  const isAnswered = (): boolean => tunnel.peerEnded && !tunnel.isClosed && !isUpgraded()
  const guard = (handler: StreamHandler): StreamHandler => ({
    data: (bytes) => {
      handler.data(bytes)
      if (!isAnswered() || !isDraining()) return
      tunnel.reset()
      handlerB.reset(new YamuxError('ended'))
      relayStream.finish()
    },
    end: () => {
      handler.end()
      // Unlike `end`, `finish` gives up if the listener never reads the queued bytes.
      if (isAnswered() && relayStream.peerEnded && tunnel.queuedBytes > 0) tunnel.finish()
    },
    drain: () => handler.drain(),
    onUnresponsive: (error) => handler.onUnresponsive?.(error),
    reset: (error) => handler.reset(error),
  })
  const guarded = { handlerA: guard(handlerA), handlerB: guard(handlerB) }
  relayStream.attach(guarded.handlerA)
  return guarded
}
