import type { ServerResponse } from 'node:http'

/**
 * Sends a response's head before its body. `flushHeaders` alone encodes the head with the socket's
 * default encoding, and UTF-8 would turn each byte above 127 into two.
 */
export function flushHead(response: ServerResponse): void {
  const { socket } = response
  // A pipelined response has no socket yet. An empty write queues its head with the right encoding.
  if (socket === null) return void response.write(Buffer.alloc(0))
  socket.setDefaultEncoding('latin1')
  response.flushHeaders()
  socket.setDefaultEncoding('utf8')
}
