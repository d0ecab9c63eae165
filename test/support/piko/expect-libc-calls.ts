import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { expect } from 'vitest'

/** The receive buffer that an agent with few connections requests for a nearby service. */
const RECEIVE_BYTES = 512 * 1024

/**
 * Checks that an agent's libc calls work, and that Node printed no warning. The agent must run in
 * this network namespace, and have pooled a connection to the loopback service at `servicePort`.
 */
export async function expectLibcCalls(servicePort: number, agentStderr: string): Promise<void> {
  const filter = ['state', 'established', 'dport', '=', `:${servicePort}`]
  const sockets = execFileSync('ss', ['-tmn', ...filter], { encoding: 'utf8' })
  expect(sockets).toContain(`,rb${await probeGrantedBytes()},`)
  expect(agentStderr).not.toMatch(/warning|experimental/i)
}

/** Returns 2 × min(RECEIVE_BYTES, rmem_max). Older kernels hide that sysctl in a namespace. */
async function probeGrantedBytes(): Promise<number> {
  const socket = createSocket({ type: 'udp4', recvBufferSize: RECEIVE_BYTES })
  await once(socket.bind(0, '127.0.0.1'), 'listening')
  const grantedBytes = socket.getRecvBufferSize()
  socket.close()
  return grantedBytes
}
