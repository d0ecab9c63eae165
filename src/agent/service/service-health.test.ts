import { createServer, type AddressInfo, type Server } from 'node:net'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { ServiceHealth } from './service-health.ts'
import { eventually } from '#test/support/runner/eventually.ts'

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'setTimeout', 'clearTimeout'] })
})

afterEach(() => {
  vi.useRealTimers()
})

/** A service that counts its connections. */
async function listening(port = 0): Promise<{ server: Server; port: number }> {
  const server = createServer((socket) => socket.resume())
  await new Promise<void>((resolve) => {
    server.listen(port, '127.0.0.1', resolve)
  })
  onTestFinished(() => void server.close())
  return { server, port: (server.address() as AddressInfo).port }
}

function healthOf(port: number): ServiceHealth {
  const health = new ServiceHealth({ address: { host: '127.0.0.1', port }, tls: undefined })
  onTestFinished(() => health.stop())
  return health
}

test('ServiceHealth: request results mark the service up or down', async () => {
  const health = healthOf(1)
  expect(health.isUp).toBeUndefined()
  health.markDown()
  expect(health.isUp).toBe(false)
  health.markUp()
  expect(health.isUp).toBe(true)
  expect(vi.getTimerCount()).toBe(0)
})

test('ServiceHealth: probes an unhealthy service until it accepts a connection', async () => {
  const { server, port } = await listening()
  const accepted = vi.fn()
  server.on('connection', accepted)
  const health = healthOf(port)
  health.markDown()
  vi.advanceTimersByTime(9_000)
  expect(accepted).not.toHaveBeenCalled()
  vi.advanceTimersByTime(1_000)
  await eventually(() => expect(health.isUp).toBe(true))
  vi.advanceTimersByTime(60_000)
  expect(accepted).toHaveBeenCalledTimes(1)
})
