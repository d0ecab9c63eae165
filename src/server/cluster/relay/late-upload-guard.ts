import { YamuxError } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'

interface GuardedSplice {
  readonly relayStream: Stream
  readonly tunnel: Stream
  /** The splice's handlers for the relay stream and for the tunnel stream. */
  readonly handlerA: StreamHandler
  readonly handlerB: StreamHandler
  readonly isDraining: () => boolean
}

/**
 * Stops a relayed upload that continues after its response, once the tunnel is draining or the
 * listener leaves the end of it unread. The relaying node can see neither, and the listener's
 * connection would stay open. Returns the relay stream's new handler.
 */
export function guardLateUpload(splice: GuardedSplice): StreamHandler {
  const { relayStream, tunnel, handlerA, handlerB, isDraining } = splice
  const handler: StreamHandler = {
    data: (bytes) => {
      handlerA.data(bytes)
      if (!tunnel.peerEnded || tunnel.isClosed || !isDraining()) return
      tunnel.reset()
      handlerB.reset(new YamuxError('ended'))
      relayStream.finish()
    },
    end: () => {
      handlerA.end()
      // Unlike `end`, `finish` gives up if the listener never reads the queued bytes.
      if (tunnel.peerEnded && tunnel.queuedBytes > 0) tunnel.finish()
    },
    drain: () => handlerA.drain(),
    reset: (error) => handlerA.reset(error),
  }
  relayStream.attach(handler)
  return handler
}
