import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Server } from 'socket.io'
import { io, type Socket } from 'socket.io-client'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { type ClusterMember, startBalancer, startCluster } from '../support/piko/cluster.ts'
import { ENDPOINT, startAgent } from '../support/piko/piko.ts'
import { repeatDuring, replaceNode, gracefulShutdownFlags } from '../support/load/rolling.ts'
import { repetitions } from '../support/runner/repetitions.ts'

/**
 * socket.io with long polling: each message is a request of its own, and only the replica that
 * began a session knows it.
 */

const CLIENTS = 50
/** A poll ends with the next message, so that the node has to cut none. */
const FLAGS = gracefulShutdownFlags('1m')
/** Messages of each client; more to measure. */
const MESSAGES = repetitions(10)
/** A message without a response for so long is lost; far more than a busy machine needs. */
const LOST_MS = 60_000

// Each message has its own deadline. All of them together can exceed the default test timeout on a
// busy machine, because every request opens new connections through the balancer and the nodes.
vi.setConfig({ testTimeout: MESSAGES * LOST_MS })

/** Starts a service that counts the messages of each session, and its agent. */
async function startReplica(upstream: HostPort): Promise<void> {
  const server = createServer()
  const sockets = new Server(server, { transports: ['polling'], pingTimeout: LOST_MS })
  onTestFinished(async () => sockets.close())
  sockets.on('connection', (socket) => {
    let count = 0
    socket.on('count', (respond: (count: number) => void) => {
      count += 1
      respond(count)
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  // A poll without a message lasts for 25 s.
  const flags = ['--affinity', 'cookie:replica', '--connect.tunnels', '2', '--timeout', '1m']
  const { log } = await startAgent(upstream, server.address() as AddressInfo, { flags })
  await log.logged('connected', 2)
}

interface Client {
  readonly socket: Socket
  sent: number
}

async function connect({ port }: HostPort): Promise<Client> {
  const socket = io(`http://127.0.0.1:${port}`, {
    transports: ['polling'],
    forceNew: true,
    reconnection: false,
    timeout: LOST_MS,
    // Keeps cookies, as browsers do.
    withCredentials: true,
    extraHeaders: { 'x-piko-endpoint': ENDPOINT },
  })
  onTestFinished(() => void socket.disconnect())
  await new Promise<void>((resolve, reject) => {
    socket.once('connect', resolve)
    socket.once('connect_error', reject)
  })
  return { socket, sent: 0 }
}

/** Sends a message. The service has got it, and all before it, once. */
async function sendMessage(client: Client): Promise<void> {
  client.sent += 1
  expect(await client.socket.timeout(LOST_MS).emitWithAck('count')).toBe(client.sent)
}

test('socket.io over long polling loses no message while a node is replaced', async () => {
  const nodes = await startCluster(3, { flags: FLAGS })
  const upstream = await startBalancer(() => nodes.map(({ addresses }) => addresses.upstream))
  const proxy = await startBalancer(() => nodes.map(({ addresses }) => addresses.proxy))
  await Promise.all([startReplica(upstream), startReplica(upstream)])
  const clients = await Promise.all(Array.from({ length: CLIENTS }, async () => connect(proxy)))
  await repeatDuring(clients, sendMessage, replaceNode(nodes, nodes[0] as ClusterMember, FLAGS))
  await Promise.all(
    clients.map(async (client) => {
      while (client.sent < MESSAGES) await sendMessage(client)
    }),
  )
  // Otherwise the first node to shut down waits 25 s for the idle polls.
  for (const { socket } of clients) socket.disconnect()
})
