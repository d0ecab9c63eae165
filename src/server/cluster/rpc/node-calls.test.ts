import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { FEATURES_KEY } from '#core/routing-table/node.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import { MuxSharedState } from '#io/mux/mux-connection.ts'
import { TcpTransport } from '#io/mux/tcp-transport.ts'
import { listen } from '#io/net/socket/listen.ts'
import { parseHostPort, type HostPort } from '#std/host-port.ts'
import { EndpointRegistry } from '../../base/upstreams/registry.ts'
import { SECRET_NEEDED_MESSAGE } from './call-handlers.ts'
import { CALL_BYTES_MAX, CallMessageReader } from './call-message.ts'
import { defineCall, createCallHandler, parseTextBody } from './call.ts'
import { reachableIds, gather } from './gather.ts'
import { NodeCalls } from './node-calls.ts'
import { RelaySessions } from '../relay/relay-sessions.ts'
import { eventually } from '#test/support/runner/eventually.ts'

const BUDGET = { adjustBufferedBytes: () => true, grow: () => true }

/** An RPC that accepts any body. */
const named = (name: string, needsSecret = false) =>
  defineCall<unknown, unknown>({ name, parse: (body) => body, needsSecret, merge: 'primary' })

function respond(
  member: Member,
  ...[call, run]: Parameters<typeof createCallHandler<unknown, unknown>>
): void {
  member.sessions.calls.registerHandlers(createCallHandler(call, run))
}

interface Member {
  readonly calls: NodeCalls
  readonly table: ClusterTable
  readonly sessions: RelaySessions
  readonly address: string
  /** The connections from other nodes. */
  readonly sockets: Socket[]
}

/** A node with a gossip port that carries relay sessions only. */
async function startMember(nodeId: string, { isAuthenticated = true } = {}): Promise<Member> {
  const logger = new RecordingLogger()
  const sessions = new RelaySessions({
    nodeId,
    windowBytesMax: 262_144,
    runtime: new MuxSharedState(),
    logger,
    registry: new EndpointRegistry(),
    metrics: new Metrics(),
    dial: (address) => new TcpTransport(connect(parseHostPort(address) as HostPort)),
    budget: BUDGET,
    onLimitExceeded: () => {},
    isAuthenticated,
  })
  const sockets: Socket[] = []
  const server = createServer((socket) => {
    sockets.push(socket)
    sessions.accept(new TcpTransport(socket))
  })
  const { port } = await listen(server, { host: '127.0.0.1', port: 0 }, 'gossip')
  onTestFinished(() => {
    sessions.close()
    server.close()
  })
  const table = new ClusterTable(nodeId, { random: Math.random, getInFlightCount: () => 0 })
  const runLocal = async (name: string, body: unknown) => sessions.calls.run(name, body, { nodeId })
  const calls = new NodeCalls({ nodeId, table, sessions, budget: BUDGET, runLocal })
  return { calls, table, sessions, address: `127.0.0.1:${port}`, sockets }
}

function introduce(
  { table }: Member,
  id: string,
  address: string,
  features = 'later-tenant-cutoffs',
): void {
  table.addNode(id, address, 0)
  table.upsertKey(id, FEATURES_KEY, features, 0)
}

async function twoMembers(options?: {
  isAuthenticated: boolean
}): Promise<{ caller: Member; callee: Member }> {
  const [caller, callee] = await Promise.all([startMember('a'), startMember('b', options)])
  introduce(caller, 'b', callee.address)
  return { caller, callee }
}

test('NodeCalls: sends the body to the peer and returns its result', async () => {
  const { caller, callee } = await twoMembers()
  respond(callee, named('echo'), (body, { nodeId }) => ({ body, nodeId }))
  const body = { text: 'ü', list: [1, null] }
  expect(await caller.calls.call('b', named('echo'), body)).toEqual({ body, nodeId: 'a' })
  expect(await caller.calls.call('b', named('echo'), null)).toEqual({ body: null, nodeId: 'a' })
})

test('NodeCalls: rejects a response from a different node at the same address', async () => {
  const { caller, callee } = await twoMembers()
  introduce(caller, 'gone', callee.address)
  respond(callee, named('echo'), (body) => body)
  await expect(caller.calls.call('gone', named('echo'), 1)).rejects.toMatchObject({
    code: 'unknown-node',
  })
})

test('NodeCalls: a node can call itself', async () => {
  const member = await startMember('a', { isAuthenticated: false })
  respond(member, named('echo', true), (body) => body)
  expect(await member.calls.call('a', named('echo'), 1)).toBe(1)
})

test("NodeCalls: returns a handler's error to the caller", async () => {
  const { caller, callee } = await twoMembers()
  respond(callee, named('fail'), () => {
    throw new Error('no such endpoint')
  })
  const failed = { code: 'failed', message: 'no such endpoint' }
  await expect(caller.calls.call('b', named('fail'), null)).rejects.toMatchObject(failed)
  const unknown = { code: 'failed', message: 'the node does not know the call other' }
  await expect(caller.calls.call('b', named('other'), null)).rejects.toMatchObject(unknown)
})

test('NodeCalls: does not call a node that does not advertise RPC support', async () => {
  const { caller, callee } = await twoMembers()
  introduce(caller, 'old', callee.address, 'ends-in-order')
  await expect(caller.calls.call('old', named('echo'), null)).rejects.toMatchObject({
    code: 'unsupported',
  })
  await expect(caller.calls.call('other', named('echo'), null)).rejects.toMatchObject({
    code: 'unknown-node',
  })
  expect(callee.sockets).toEqual([])
})

test('NodeCalls: accepts a 4 MiB body and rejects a body one byte larger', async () => {
  const { caller, callee } = await twoMembers()
  respond(callee, named('length'), (body) => (body as string).length)
  respond(callee, named('text'), (length) => 'x'.repeat(length as number))
  const length = CALL_BYTES_MAX - '""'.length
  expect(await caller.calls.call('b', named('length'), 'x'.repeat(length), 30_000)).toBe(length)
  const tooLong = 'x'.repeat(length + 1)
  await expect(caller.calls.call('b', named('length'), tooLong)).rejects.toMatchObject({
    code: 'too-large',
  })
  const fits = CALL_BYTES_MAX - '{"result":"","node":"b"}'.length
  expect(await caller.calls.call('b', named('text'), fits, 30_000)).toHaveLength(fits)
  await expect(caller.calls.call('b', named('text'), fits + 1)).rejects.toThrow(
    '4194304 are allowed',
  )
})

/** Sends the bytes as the body of a call; resolves with the response. */
async function sendRaw(caller: Member, peer: Member, body: Uint8Array): Promise<unknown> {
  const node = caller.table.node('b') ?? expect.fail('a node')
  respond(peer, named('echo'), (value) => value)
  return new Promise((resolve) => {
    const reader = new CallMessageReader(BUDGET, resolve)
    reader.stream = caller.sessions.openCall(node, { name: 'echo', callerId: 'a' }, reader)
    reader.stream?.write(body)
    reader.stream?.end()
  })
}

test.each([
  ['not JSON', Buffer.from('{"a":')],
  ['more than 4194304 bytes', Buffer.alloc(CALL_BYTES_MAX + 1, ' ')],
])('NodeCalls: returns an error for a body that is %s', async (reason, body) => {
  const { caller, callee } = await twoMembers()
  const error = `the body of the call is ${reason}`
  const value = { error, message: error, node: 'b' }
  expect(await sendRaw(caller, callee, body)).toEqual({ kind: 'value', value })
})

test('NodeCalls: fails immediately if the peer dies during the call', async () => {
  const { caller, callee } = await twoMembers()
  respond(callee, named('die'), async () => {
    callee.sockets[0]?.destroy()
    return new Promise(() => {})
  })
  await expect(caller.calls.call('b', named('die'), null, 60_000)).rejects.toMatchObject({
    code: 'lost',
  })
})

test('NodeCalls: an unanswered call times out and is cleaned up on both nodes', async () => {
  const { caller, callee } = await twoMembers()
  respond(callee, named('wait'), async () => new Promise(() => {}))
  await expect(caller.calls.call('b', named('wait'), null, 50)).rejects.toMatchObject({
    code: 'timeout',
  })
  expect(caller.sessions.getInFlightCount('b')).toBe(0)
  await eventually(() => expect(callee.sessions.calls.inFlight).toBe(0))
})

test('NodeCalls: without a cluster secret, rejects state-changing calls from peers', async () => {
  const { caller, callee } = await twoMembers({ isAuthenticated: false })
  const change = vi.fn()
  respond(callee, named('change', true), change)
  respond(callee, named('read'), () => 'content')
  await expect(caller.calls.call('b', named('change'), null)).rejects.toThrow(SECRET_NEEDED_MESSAGE)
  expect(change).not.toHaveBeenCalled()
  expect(await caller.calls.call('b', named('read'), null)).toBe('content')
})

test('NodeCalls: gather calls all nodes and reports each result or error separately', async () => {
  const { caller, callee } = await twoMembers()
  respond(callee, named('name'), () => 'b')
  const gone = createServer()
  const { port } = await listen(gone, { host: '127.0.0.1', port: 0 }, 'gossip')
  gone.close()
  await once(gone, 'close')
  introduce(caller, 'gone', `127.0.0.1:${port}`)
  introduce(caller, 'old', callee.address, '')
  introduce(caller, 'unreachable', callee.address)
  caller.table.markUnreachable('unreachable', 0)
  const nodeIds = reachableIds(caller.table).slice(1)
  expect(await gather(caller.calls, nodeIds, named('name'), null)).toEqual({
    results: ['b'],
    resultsByNode: new Map([['b', 'b']]),
    errorsByNode: new Map([
      ['old', expect.objectContaining({ code: 'unsupported' })],
      ['gone', expect.objectContaining({ code: 'lost' })],
    ]),
    missing: [
      { id: 'old', error: 'node old has not announced itself yet' },
      { id: 'gone', error: expect.stringContaining('node gone') as string },
    ],
  })
})

test('NodeCalls: a malformed body never reaches the handler', async () => {
  const { caller, callee } = await twoMembers()
  const run = vi.fn()
  respond(callee, { ...named('text'), parse: parseTextBody }, run)
  await expect(caller.calls.call('b', named('text'), 1)).rejects.toThrow('text is malformed')
  expect(run).not.toHaveBeenCalled()
})
