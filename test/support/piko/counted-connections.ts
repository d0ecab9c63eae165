import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { onTestFinished } from 'vitest'

/** Counts the TCP connections that a port of this process accepts until the test ends. */
export function countConnections(port: number): { readonly count: number } {
  const counter = { count: 0 }
  watchSockets('net.server.socket', (socket) => {
    if (socket.localPort === port) counter.count += 1
  })
  return counter
}

/**
 * Counts the TCP connections that this process opens to a port until the test ends. Unlike a count
 * at the server, it omits clients of other tests that still dial the port's previous owner.
 */
export function countDials(port: number): { readonly count: number } {
  const counter = { count: 0 }
  watchSockets('net.client.socket', (socket) => {
    socket.once('connect', () => {
      if (socket.remotePort === port) counter.count += 1
    })
  })
  return counter
}

function watchSockets(channel: string, onSocket: (socket: Socket) => void): void {
  const onMessage = (message: unknown): void => onSocket((message as { socket: Socket }).socket)
  subscribe(channel, onMessage)
  onTestFinished(() => void unsubscribe(channel, onMessage))
}
