import * as sdk2 from '@modelcontextprotocol/client'
import { Client } from '@modelcontextprotocol/sdk/client/index.js'
import {
  StreamableHTTPClientTransport,
  StreamableHTTPError,
} from '@modelcontextprotocol/sdk/client/streamableHttp.js'
import { Agent, fetch, type RequestInit } from 'undici'
import { expect, onTestFinished, test } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import type { ClusterMember } from '../support/piko/cluster.ts'
import { startBalancer, startCluster } from '../support/piko/cluster.ts'
import { pageProgram } from '../support/pages/page-program.ts'
import { startAgent, type RunningAgent } from '../support/piko/piko.ts'
import { repeatDuring, replaceNode, gracefulShutdownFlags } from '../support/load/rolling.ts'
import { RunningProgram } from '../support/piko/running-program.ts'
import { repetitions } from '../support/runner/repetitions.ts'

/** Two replicas of an MCP server: with sessions on SDK 1.x, and without them on SDK 2.x. */

const ENDPOINT = 'counter'
const FLAGS = gracefulShutdownFlags('3s')
/** Calls of each session; more to measure. */
const CALLS = repetitions(10)

const WITH_SESSIONS = { path: 'examples/mcp/sessions.js', flags: ['--affinity', 'mcp'] }

/** Starts a server, and an agent with tunnels to so many nodes. */
async function startReplica(
  upstream: HostPort,
  tunnels: number,
  server = WITH_SESSIONS,
): Promise<RunningAgent> {
  const program = new RunningProgram([server.path, '0'])
  const [, port] = await program.line(/listening on (\d+)/)
  const flags = [...server.flags, '--connect.tunnels', String(tunnels)]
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

test('MCP sessions on two stateful replicas work through every node', async () => {
  const nodes = await startCluster(3)
  const upstream = await startBalancer(() => nodes.map(({ addresses }) => addresses.upstream))
  await Promise.all([startReplica(upstream, 1), startReplica(upstream, 1)])
  const online = { params: { id: ENDPOINT }, query: { wait: 'online' } }
  await Promise.all(nodes.map(async (node) => new ApiClient(node).get('getEndpoint', online)))
  const sessions = await beginOnBoth(nodes.map(({ addresses }) => addresses.proxy))
  await Promise.all(sessions.map(callOften))
  // Every node gives a replica the same tag.
  expect(new Set(sessions.map(({ tag }) => tag)).size).toBe(2)
})

test.each([
  ['2026-07-28', 'auto'],
  ['2025-11-25', 'legacy'],
] as const)(
  'calls from an MCP %s client are balanced across stateless SDK 2.x replicas without affinity',
  async (revision, mode) => {
    const nodes = await startCluster(2)
    const [owner] = nodes as [ClusterMember]
    const server = {
      path: pageProgram('docs/guides/mcp.md', 'server.mjs'),
      flags: ['--host-header', 'rewrite'],
    }
    await Promise.all([1, 2].map(async () => startReplica(owner.addresses.upstream, 1, server)))
    const online = { params: { id: ENDPOINT }, query: { wait: 'online' } }
    for (const node of nodes) {
      await new ApiClient(node).get('getEndpoint', online)
      const client = new sdk2.Client(
        { name: 'test', version: '1.0.0' },
        { versionNegotiation: { mode } },
      )
      const requestInit = { headers: { 'x-piko-endpoint': ENDPOINT } }
      const transport = new sdk2.StreamableHTTPClientTransport(mcpUrl(node.addresses.proxy), {
        requestInit,
      })
      await client.connect(transport)
      onTestFinished(async () => client.close())
      // The tool names the port of its replica. A failed call ends the test.
      const answers = new Set<string>()
      for (let i = 0; i < CALLS || answers.size < 2; i++) {
        const { content } = await client.callTool({ name: 'where' })
        expect(content).toEqual([
          { type: 'text', text: expect.stringMatching(/^port \d+$/) as string },
        ])
        answers.add(JSON.stringify(content))
      }
      expect(answers.size).toBe(2)
      expect(client.getNegotiatedProtocolVersion()).toBe(revision)
      expect(transport.sessionId).toBeUndefined()
    }
  },
)

test('MCP sessions survive node replacement, and are lost only when their replica stops', async () => {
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
