import { once } from 'node:events'
import { createServer, type Server } from 'node:net'
import { onTestFinished } from 'vitest'

/** Serves `web` like a microcontroller: connections beyond `socketsMax` are reset. */
export async function startSmallDevice(socketsMax: number, web: Server) {
  const device = { port: 0, open: new Set(), refused: 0 }
  const admit = (socket) => {
    if (device.open.size >= socketsMax) {
      device.refused += 1
      return socket.resetAndDestroy()
    }
    device.open.add(socket)
    for (const event of ['end', 'close']) socket.once(event, () => device.open.delete(socket))
    return web.emit('connection', socket)
  }
  const server = createServer((socket) => {
    // The event loop may report a new connection before an earlier FIN, so let that arrive first.
    socket.on('error', () => {})
    setImmediate(() => setImmediate(() => setImmediate(admit, socket)))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return Object.assign(device, { port: server.address().port })
}
