import type { ServerHttp2Session } from 'node:http2'
import type { Socket } from 'node:net'
import { expect, test } from 'vitest'
import { SessionWatch } from './session-watch.ts'

const MEGABYTES = 1024 * 1024

/** A watch over a client that a test plays. `quiet` lets seconds pass without a byte of it. */
function watched() {
  const socket = { bytesRead: 0, bytesWritten: 0, _handle: { writeQueueSize: 0 } }
  const client = { isConnected: true, acknowledges: true, pings: 0 }
  const ping = (acknowledged: (error: Error | null) => void): void => {
    client.pings += 1
    if (!client.isConnected) return
    socket.bytesWritten += 17
    if (!client.acknowledges) return
    socket.bytesRead += 17
    acknowledged(null)
  }
  const session = { ping } as unknown as ServerHttp2Session
  const watch = new SessionWatch(session, socket as unknown as Socket)
  const quiet = (seconds: number) => {
    for (let i = 1; i <= seconds; i++) {
      const fault = watch.tick(0)
      if (fault !== undefined) return `${fault} after ${i} s`
    }
    return undefined
  }
  return { socket, client, watch, quiet }
}

test('SessionWatch: a quiet client that acknowledges stays, and gets few PINGs', () => {
  const { client, quiet } = watched()
  expect(quiet(300)).toBeUndefined()
  expect(client.pings).toBe(5)
})

test('SessionWatch: a client that acknowledges no PING is gone', () => {
  const { client, quiet } = watched()
  client.acknowledges = false
  expect(quiet(60)).toBe('silent after 15 s')
})

test('SessionWatch: a client that reads slowly is not gone', () => {
  const { client, socket, quiet } = watched()
  client.acknowledges = false
  socket._handle.writeQueueSize = 1
  expect(quiet(60)).toBeUndefined()
})

test('SessionWatch: a session that writes no PING has ended', () => {
  const { client, quiet } = watched()
  client.isConnected = false
  expect(quiet(60)).toBe('ended after 6 s')
})

test('SessionWatch: frames that carry nothing are a flood when they go on', () => {
  const { socket, watch } = watched()
  const send = () => {
    socket.bytesRead += 2 * MEGABYTES
    return watch.tick(0)
  }
  expect([send(), send(), watch.tick(0)]).toEqual([undefined, undefined, undefined])
  expect([send(), send(), send()]).toEqual([undefined, undefined, 'flood'])
})

test('SessionWatch: the window updates of a fast download are no flood', () => {
  const { socket, watch } = watched()
  for (let i = 1; i <= 10; i++) {
    socket.bytesWritten += 1_000 * MEGABYTES
    socket.bytesRead += 2 * MEGABYTES
    expect(watch.tick(0)).toBeUndefined()
  }
})

test('SessionWatch: heads and bodies are no flood, whether a service takes them or not', () => {
  const { socket, watch } = watched()
  for (let i = 1; i <= 10; i++) {
    socket.bytesRead += 100 * MEGABYTES
    watch.useful(40 * MEGABYTES)
    expect(watch.tick(i * 60 * MEGABYTES)).toBeUndefined()
  }
})
