import { Socket } from 'node:net'
import { abortSocket } from './abort-socket.ts'

/** The open sockets for which `setResetOnDestroy` is enabled. */
const enabledSockets = new Set<Socket>()

/**
 * Sets whether `destroy` and the exit of the process reset the connection while its output is
 * incomplete. Enable this for a socket whose peer takes EOF for the end of the data. Both would
 * otherwise send FIN, so a timeout or shutdown would make a truncated transfer look complete.
 *
 * A process that is killed by a signal still sends FIN. Preventing that requires setting SO_LINGER
 * in advance, which Node does not support.
 */
export function setResetOnDestroy(socket: Socket, isEnabled: boolean): void {
  if (isEnabled && !socket.destroyed) {
    if (enabledSockets.size === 0) process.on('exit', destroyEnabledSockets)
    enabledSockets.add(socket)
    socket.destroy = resetIfIncomplete
  } else if (enabledSockets.delete(socket) && enabledSockets.size === 0) {
    process.off('exit', destroyEnabledSockets)
  }
}

/** Replaces `destroy`. Node passes an error if the connection has already failed. */
function resetIfIncomplete(this: Socket, error?: Error): Socket {
  const isComplete = this.writableEnded && this.writableLength === 0
  const needsReset = enabledSockets.has(this) && !isComplete && !error
  setResetOnDestroy(this, false)
  if (needsReset) abortSocket(this)
  return Socket.prototype.destroy.call(this, error)
}

function destroyEnabledSockets(): void {
  for (const socket of enabledSockets) socket.destroy()
}
