import { once } from 'node:events'
import { createServer } from 'node:net'
import { onTestFinished } from 'vitest'
import { listen } from '#io/net/socket/listen.ts'
import { ApiClient } from '../admin/api-client.ts'
import { makeSigningKey, signToken } from '../auth/token-keys.ts'
import { StallingLink } from '../network/stalling-link.ts'
import { cleanUp } from '../runner/clean-up.ts'
import { eventually } from '../runner/eventually.ts'
import { CLUSTER_SECRET_FLAG } from '../tls/tls-setup.ts'
import { startCluster } from './cluster.ts'
import { dialPort, settingsFile, startServer, startTcpAgent } from './piko.ts'
import { startForward } from './tcp.ts'

export const [OLD_KEY, NEW_KEY, PORT_KEY] = [1, 2, 3].map(() => makeSigningKey('ES256'))
/** Longer than a test, so that a connection ends only if the agent is told. */
const LONG_OUTAGE = '--stream.outage-timeout=10m'

/** An echo service that knows how many connections it has. */
export async function startEcho() {
  const sockets = new Set()
  const server = createServer((socket) => {
    sockets.add(socket)
    socket.on('error', () => {}).on('close', () => sockets.delete(socket))
    socket.pipe(socket)
  })
  const { port } = await listen(server, { host: '127.0.0.1', port: 0 }, 'echo')
  cleanUp(async () => {
    for (const socket of sockets) socket.destroy()
    await once(server.close(), 'close')
  })
  return { port, sockets }
}

/** Two round trips, after which the agent knows that the client has its ticket. */
export async function expectEcho(client): Promise<void> {
  for (const text of ['ping', 'pong']) {
    client.send(text)
    await client.until(text)
  }
}

/**
 * Starts the tenant `acme`, which trusts both keys, and its agent on the first node. Clients reach
 * the last node through `clientLink`.
 */
export async function startTenantFixture({ nodeCount = 1, limits = {}, flags = [] } = {}) {
  const nodeFlags = [LONG_OUTAGE, `--proxy.auth.ecdsa-public-key=${PORT_KEY.verifier}`, ...flags]
  const nodes =
    nodeCount === 1
      ? [await startServer(nodeFlags)]
      : await startCluster(nodeCount, { flags: [...nodeFlags, CLUSTER_SECRET_FLAG] })
  const entry = nodes.at(-1)
  const api = new ApiClient(entry)
  const trust = async (...keys) => {
    const auth = { ecdsa_public_key: keys.map(({ verifier }) => verifier).join('') }
    await api.get('putTenant', { params: { id: 'acme' }, body: { auth, limits } })
  }
  await trust(OLD_KEY, NEW_KEY)
  const service = await startEcho()
  const agentLink = await StallingLink.to(nodes[0].addresses.upstream)
  const clientLink = await StallingLink.to(entry.addresses.proxy)
  const agent = await startTcpAgent(agentLink.address, service, {
    flags: [LONG_OUTAGE, '--connect.tenant-id=acme', '--connect.token', await signToken(NEW_KEY)],
  })
  await nodes[0].log.logged('upstream connected')

  /** Opens a connection through a new forward, whose token is in `tokenFile`. */
  const connect = async (claims = { sub: 'ann' }) => {
    const tokenFile = settingsFile(await signToken(OLD_KEY, claims))
    const { address, log } = await startForward(clientLink.address, {
      flags: ['--connect.tenant-id=acme', '--connect.token-file', tokenFile],
    })
    const client = await eventually(async () => {
      const attempt = await dialPort(address)
      onTestFinished(() => attempt.reset())
      await expectEcho(attempt)
      return attempt
    })
    return { client, tokenFile, address, log }
  }
  return { nodes, entry, api, trust, service, agent, agentLink, clientLink, connect }
}
