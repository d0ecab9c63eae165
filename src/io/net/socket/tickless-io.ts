import type { Socket } from 'node:net'

/*
 * Node's streams queue a `process.nextTick` after each read, and after each write that has a
 * callback. Running the tick queue costs more than the read or write itself does in JavaScript.
 */

const EMPTY = Buffer.alloc(0)

/**
 * Stops a socket from scheduling a read-ahead after each chunk. A socket does not need it: its
 * handle keeps reading until backpressure stops it, and the next `read` or `resume` restarts it.
 * This marks the read-ahead as already scheduled, and has no effect if Node renames that internal
 * flag.
 */
export function disableReadAhead(
  socket: Socket & { _readableState?: { readingMore: boolean } },
): void {
  if (socket._readableState !== undefined) socket._readableState.readingMore = true
}

/**
 * Writes to a socket. Returns true if the kernel took all bytes at once. Otherwise `onWritten` is
 * called when the write completes or fails.
 */
export function writeOrNotify(
  socket: Socket & { readonly encrypted?: boolean },
  bytes: Uint8Array,
  onWritten: (error?: Error | null) => void,
): boolean {
  if (socket.encrypted === true || socket.writableCorked > 0 || socket.writableLength > 0) {
    socket.write(bytes, onWritten)
    return false
  }
  socket.write(bytes)
  if (socket.writableLength === 0 && socket.writable) return true
  socket.write(EMPTY, onWritten)
  return false
}
