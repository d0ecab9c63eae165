import { createServer as createTlsServer } from 'node:tls'
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import { describe, expect, onTestFinished, test } from 'vitest'
import { TestCa, readCertificate } from '../../support/tls/certificates.ts'
import {
  type ClusterMember,
  waitForEndpoint,
  metricOf,
  startCluster,
} from '../../support/piko/cluster.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { ENDPOINT, type RunningServer, startAgentOf, startServer } from '../../support/piko/piko.ts'
import { startListener } from '../../support/piko/sdk.ts'

/**
 * Each way in which a service can fail has its cause in the log of the agent or SDK program, in the
 * log of the node, and in the node's metric.
 */

interface Failure {
  readonly name: string
  /** Starts the service, and resolves with its address. */
  readonly service: () => Promise<string>
  readonly status: 502 | 504
  readonly cause: 'service_unreachable' | 'service_failed' | 'timeout'
  /** Part of the reason in both logs. */
  readonly agent: string
  /** The same for the SDK, which passes bytes on without reading them. */
  readonly sdk: { readonly own: string; readonly node: string }
}

const REFUSED = 'connection refused'
const NO_HOST = 'dial tcp: lookup service.invalid: '
const UNTRUSTED = 'its certificate is signed by an authority that is not trusted here'

const FAILURES: readonly Failure[] = [
  {
    name: 'port closed',
    service: async () => '127.0.0.1:1',
    status: 502,
    cause: 'service_unreachable',
    agent: `dial tcp 127.0.0.1:1: ${REFUSED}`,
    sdk: { own: `dial tcp 127.0.0.1:1: ${REFUSED}`, node: `dial tcp 127.0.0.1:1: ${REFUSED}` },
  },
  {
    name: 'unknown hostname',
    service: async () => 'service.invalid:80',
    status: 502,
    cause: 'service_unreachable',
    agent: NO_HOST,
    sdk: { own: NO_HOST, node: NO_HOST },
  },
  {
    name: 'untrusted certificate',
    service: async () => {
      const certificate = readCertificate(new TestCa().issue())
      const port = await listening(createTlsServer(certificate, (socket) => socket.end()))
      return `https://127.0.0.1:${port}`
    },
    status: 502,
    cause: 'service_unreachable',
    agent: UNTRUSTED,
    sdk: { own: UNTRUSTED, node: UNTRUSTED },
  },
  {
    name: 'reset',
    service: raw((socket) => socket.once('data', () => socket.resetAndDestroy())),
    status: 502,
    cause: 'service_failed',
    agent: 'connection reset by peer',
    sdk: { own: 'connection reset by peer', node: 'upstream unreachable: ' },
  },
  {
    name: 'immediate close',
    service: raw((socket) => socket.once('data', () => socket.end())),
    status: 502,
    cause: 'service_failed',
    agent: 'closed the connection before the end of its response',
    sdk: {
      own: 'closed the connection before it sent anything',
      node: 'the service closed the connection before the end of its response',
    },
  },
  {
    name: 'non-HTTP response',
    service: raw((socket) => socket.once('data', () => socket.write('SSH-2.0-server\r\n\r\n'))),
    status: 502,
    cause: 'service_failed',
    agent: 'the HTTP version is neither 1.0 nor 1.1',
    sdk: {
      own: 'the response is malformed: the HTTP version is neither 1.0 nor 1.1',
      node: 'the response is malformed: the HTTP version is neither 1.0 nor 1.1',
    },
  },
  {
    name: 'too slow',
    service: raw((socket) => socket.resume()),
    status: 504,
    cause: 'timeout',
    agent: "did not respond within the listener's timeout of 100ms",
    sdk: {
      own: 'no response within proxy.timeout, 500ms',
      node: 'no response within proxy.timeout, 500ms',
    },
  },
]

/** Short timeouts only where one is tested: the first TLS connection takes a while. */
function nodeFlags({ cause }: Failure): string[] {
  const timeout = cause === 'timeout' ? ['--proxy.timeout', '500ms'] : []
  return ['--proxy.error-detail=true', ...timeout]
}

function raw(behave: (socket: Socket) => void): () => Promise<string> {
  return async () => {
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      socket.on('error', () => {})
      behave(socket)
    })
    return `127.0.0.1:${await listening(server)}`
  }
}

async function listening(server: Server): Promise<number> {
  const sockets = new Set<Socket>()
  server.on('connection', (socket: Socket) => sockets.add(socket))
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return (server.address() as AddressInfo).port
}

async function ask({ addresses }: RunningServer) {
  const response = await fetch(`http://127.0.0.1:${addresses.proxy.port}/`, {
    headers: { 'x-piko-endpoint': ENDPOINT },
  })
  const body = (await response.json()) as { error: string; reason?: string }
  return { status: response.status, fields: [...response.headers.keys()], ...body }
}

/** What the access log of a node or an agent says of the only request. */
async function loggedReason(log: LogWatch): Promise<string> {
  const { request } = await log.entry('request', () => true)
  return String((request as { reason?: string }).reason)
}

async function expectFailure(
  node: RunningServer,
  { status, cause }: Failure,
  reason: string,
): Promise<void> {
  const response = await ask(node)
  expect(response).toMatchObject({
    status,
    error: status === 504 ? 'upstream timeout' : 'upstream unreachable',
  })
  expect(response.fields).not.toContain('x-piko-failure')
  expect(await loggedReason(node.log)).toContain(reason)
  expect(`upstream unreachable: ${response.reason}`).toContain(reason)
  expect(await metricOf(node, `piko_proxy_errors_total{reason="${cause}"}`)).toBe(1)
}

async function startFailingAgent(node: RunningServer, { service, cause }: Failure) {
  const settings = { addr: await service(), timeout: cause === 'timeout' ? '100ms' : '10s' }
  return startAgentOf(node.addresses.upstream, { port: 1 }, { endpointIds: [ENDPOINT], settings })
}

describe.each(FAILURES)('service failure: $name', (failure) => {
  test("the node's response and the agent's log state the cause of the failure", async () => {
    const node = await startServer(nodeFlags(failure))
    const agent = await startFailingAgent(node, failure)
    await node.log.logged('upstream connected')
    await expectFailure(node, failure, failure.agent)
    expect(await loggedReason(agent.log)).toContain(failure.agent)
  })

  test('a node that relays the request also reports the cause of the failure', async () => {
    const [owner, edge] = (await startCluster(2, { flags: nodeFlags(failure) })) as [
      ClusterMember,
      ClusterMember,
    ]
    await startFailingAgent(owner, failure)
    await waitForEndpoint(edge, owner.id)
    await expectFailure(edge, failure, failure.agent)
    expect(await metricOf(edge, 'piko_upstreams_remote_requests_total')).toBeGreaterThan(0)
  })
})

test.each(FAILURES)(
  '$name: an SDK listener that forwards to the service reports the cause',
  async (failure) => {
    const node = await startServer(nodeFlags(failure))
    const logger = new LogWatch()
    const url = `http://127.0.0.1:${node.addresses.upstream.port}`
    const listener = await startListener(url, { logger })
    listener.forwardTo(await failure.service())
    await expectFailure(node, failure, failure.sdk.node)
    const message = failure.cause === 'service_unreachable' ? 'unreachable' : 'failed'
    const logged = await logger.entry(`service ${message}`, () => true)
    expect(logged['reason']).toContain(failure.sdk.own)
  },
)

test('without proxy.error_detail, clients get a generic error without the cause', async () => {
  const node = await startServer()
  await startFailingAgent(node, FAILURES[0] as Failure)
  await node.log.logged('upstream connected')
  const { status, error, reason } = await ask(node)
  expect([status, error, reason]).toEqual([502, 'upstream unreachable', undefined])
})
