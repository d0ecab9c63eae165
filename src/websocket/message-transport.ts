import type { Transport } from '../mux/transport.ts'

/**
 * A WebSocket that carries one TCP connection. It has no window above it, so it must be able to
 * stop its peer itself, and the code of its Close tells how the connection ended.
 */
export interface MessageTransport extends Transport {
  /**
   * Stops reading until `resume`, which slows down the peer. Bytes that were read already are still
   * delivered.
   */
  pause(): void
  resume(): void
  /** From now on, pings while nothing else is sent, so that proxies keep the connection open. */
  pingWhenSilent?(): void
  /** Closes with this code (default: normal) after all bytes were sent. */
  close(closeCode?: number): void
  /** Closes normally, and waits long for a peer that reads slowly. Giving up is an error. */
  closeAfterDelivery(): void
}
