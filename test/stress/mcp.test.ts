import { Client } from '@modelcontextprotocol/sdk/client/index.js'
import {
  StreamableHTTPClientTransport,
  StreamableHTTPError,
} from '@modelcontextprotocol/sdk/client/streamableHttp.js'
import { Agent, fetch, type RequestInit } from 'undici'
import { expect, onTestFinished, test } from 'vitest'
import type { HostPort } from '../../src/std/host-port.ts'
import { ApiClient } from '../support/api-client.ts'
import type { ClusterMember } from '../support/cluster.ts'
import { startBalancer, startCluster } from '../support/cluster.ts'
import { pageProgram } from '../support/page-program.ts'
import { startAgent, type RunningAgent } from '../support/piko.ts'
import { repeatDuring, replaceNode, stopsInOrder } from '../support/rolling.ts'
import { RunningProgram } from '../support/running-program.ts'
import { repetitions } from '../support/repetitions.ts'

/** The recipe of docs/manage/mcp.md: two replicas of an MCP server with sessions. */

const PAGE = 'docs/manage/mcp.md'
const ENDPOINT = 'counter'
const FLAGS = stopsInOrder('3s')
/** Calls of each session; more to measure. */
const CALLS = repetitions(10)

/** Starts a server of the page, and an agent with tunnels to so many nodes. */
async function startReplica(upstream: HostPort, tunnels: number): Promise<RunningAgent> {
  const program = new RunningProgram([pageProgram(PAGE, 'server.mjs'), '0'])
  const [, port] = await program.line(/listening on (\d+)/)
  const flags = ['--affinity', 'mcp', '--connect.tunnels', String(tunnels)]
  const agent = await startAgent(upstream, { port: Number(port) }, { endpointId: ENDPOINT, flags })
  await agent.log.logged('connected', tunnels)
  return agent
}

function mcpUrl({ port }: HostPort): URL {
  return new URL(`http://127.0.0.1:${port}/mcp`)
}

/**
 * Each request has a connection of its own. A node that stops closes idle connections, and a POST
 * that meets this on its way is lost with any HTTP server.
 */
const dispatcher = new Agent({ pipelining: 0 })
const fetchOnce = (async (url: string | URL, init?: RequestInit) =>
  fetch(url, { ...init, dispatcher })) as typeof globalThis.fetch

interface Session {
  readonly client: Client
  /** In the session id: one for each replica. */
  readonly tag: string
  /** How often it has called the tool. */
  calls: number
}

/** Begins a session. It is closed after the test. */
async function begin(proxy: HostPort): Promise<Session> {
  const client = new Client({ name: 'test', version: '1.0.0' })
  const requestInit = { headers: { 'x-piko-endpoint': ENDPOINT } }
  const transport = new StreamableHTTPClientTransport(mcpUrl(proxy), {
    requestInit,
    fetch: fetchOnce,
  })
  await client.connect(transport)
  onTestFinished(async () => client.close())
  return { client, tag: transport.sessionId?.split('.')[0] ?? '', calls: 0 }
}

/** Begins a session at each address, and further ones until both replicas have one. */
async function beginOnBoth(proxies: readonly HostPort[]): Promise<Session[]> {
  const sessions: Session[] = []
  while (sessions.length < proxies.length || new Set(sessions.map(({ tag }) => tag)).size < 2) {
    sessions.push(await begin(proxies[sessions.length % proxies.length] as HostPort))
  }
  return sessions
}

/** Calls the tool, which counts the calls of its session: none is missed, none is made twice. */
async function call(session: Session): Promise<void> {
  const { content } = await session.client.callTool({ name: 'count' })
  session.calls += 1
  expect(content).toEqual([{ type: 'text', text: String(session.calls) }])
}

async function callOften(session: Session): Promise<void> {
  for (let i = 0; i < CALLS; i++) await call(session)
}

test('two replicas of an MCP server work through every node', async () => {
  const nodes = await startCluster(3)
  const upstream = await startBalancer(() => nodes.map(({ addresses }) => addresses.upstream))
  await Promise.all([startReplica(upstream, 1), startReplica(upstream, 1)])
  const online = { params: { id: ENDPOINT }, query: { wait: 'online' } }
  await Promise.all(nodes.map(async (node) => new ApiClient(node).get('getEndpoint', online)))
  const sessions = await beginOnBoth(nodes.map(({ addresses }) => addresses.proxy))
  await Promise.all(sessions.map(callOften))

  const { proxy } = (nodes[2] as ClusterMember).addresses
  const program = new RunningProgram([pageProgram(PAGE, 'client.mjs'), mcpUrl(proxy).href])
  const { stdout, stderr } = await program.ended
  expect([stdout, stderr]).toEqual(['call 1\ncall 2\ncall 3\n', ''])
})

test('MCP sessions go on while nodes are replaced, and end with their replica only', async () => {
  const nodes = await startCluster(3, { flags: FLAGS })
  const upstream = await startBalancer(() => nodes.map(({ addresses }) => addresses.upstream))
  const proxy = await startBalancer(() => nodes.map(({ addresses }) => addresses.proxy))
  const replaced = await startReplica(upstream, 3)
  const first = await begin(proxy)
  await startReplica(upstream, 3)
  const sessions = [first, ...(await beginOnBoth([proxy]))]
  await repeatDuring(sessions, call, replaceAll(nodes))

  const ended = sessions.filter(({ tag }) => tag === first.tag)
  const others = sessions.filter(({ tag }) => tag !== first.tag)
  const replacement = Promise.all([replaced.stop(), startReplica(upstream, 3)])
  await repeatDuring(others, call, replacement)
  for (const session of ended) {
    const error: unknown = await call(session).catch((reason: unknown) => reason)
    expect(error).toBeInstanceOf(StreamableHTTPError)
    // On this status clients begin a new session.
    expect(error).toMatchObject({ code: 404 })
  }
  await Promise.all([...others, ...(await beginOnBoth([proxy]))].map(callOften))
}, 180_000)

async function replaceAll(nodes: ClusterMember[]): Promise<void> {
  const leaving = nodes.slice()
  for (const node of leaving) await replaceNode(nodes, node, FLAGS)
}
