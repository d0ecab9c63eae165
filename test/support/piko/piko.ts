import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { Agent } from '#agent/agent.ts'
import {
  agentConfig,
  agentHttpConfig,
  agentNetworkConfig,
  agentTcpConfig,
  fromHttpConfig,
  fromNetworkConfig,
  fromTcpConfig,
} from '#agent/settings.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import type { StopOptions } from '#io/net/loop/serving-drain.ts'
import { serverConfig } from '#server/settings.ts'
import { Server } from '#server/server.ts'
import type { ServerAddresses, ServerOptions } from '#server/server.ts'
import { WorkerPool } from '#server/node/workers/worker-pool.ts'
import type { AgentConfig } from '#agent/settings.ts'
import type { HostPort } from '#std/host-port.ts'
import { cleanUp } from '../runner/clean-up.ts'
import { ENDPOINT } from './endpoint.ts'
import { HttpService } from '../http/http-service.ts'
import { LogWatch } from './log-watch.ts'
import { RawService } from '../http/raw-service.ts'
import { dial } from '../http/wire.ts'
import type { Wire } from '../http/wire.ts'

export { ENDPOINT }

/** A node in this process, with its log. */
export interface RunningServer {
  readonly addresses: ServerAddresses
  readonly log: LogWatch
  /** The server object, for writing records that no API operation writes. */
  readonly server?: Server
  /** Shuts it down, once. */
  stop(options?: StopOptions): Promise<void>
}

export interface StartingServer extends Pick<RunningServer, 'log' | 'stop' | 'server'> {
  readonly started: Promise<ServerAddresses>
}

export interface RunningAgent {
  readonly agent: Agent
  readonly log: LogWatch
  /** Shuts it down, once. */
  stop(options?: StopOptions): Promise<void>
}

export interface PikoOptions {
  /** The port of the service on this machine. */
  readonly service: { readonly port: number }
  /** The flags as separate arguments: `--proxy.timeout`, `1s`. */
  readonly serverFlags?: readonly string[]
  readonly agentFlags?: readonly string[]
}

/** The defaults of tests; a later flag with the same name wins. */
const SERVER_FLAGS = ['proxy', 'upstream', 'admin', 'cluster.gossip'].flatMap((port) => [
  `--${port}.bind-addr`,
  '127.0.0.1:0',
])

/** Shutdown does not wait for requests in flight. */
const GRACE = ['--grace-period', '20ms']
/** Tests count tunnels and choose their node. */
const ONE_TUNNEL = ['--connect.tunnels', '1']
/** Tests have no load balancer that must notice a node's shutdown. */
const AT_ONCE = ['--shutdown.delay', '0']

/**
 * The upstream ports of in-process nodes. Unlike some fake ports, these always respond to a dial.
 */
const UPSTREAM_PORTS = new WeakSet<HostPort>()
const DIAL_OUTCOMES = ['connected', 'disconnected', 'refused by the server; giving up']

/** Like `piko server --dev`, most test nodes accept records that they cannot store. */
const DEV = { dev: { hasOtherTarget: false } }

/** Starts a node, which is shut down after the test. `yaml` is its configuration file. */
export async function startServer(
  flags: readonly string[] = [],
  yaml = '',
): Promise<RunningServer> {
  const { started, ...node } = beginServer(flags, yaml)
  return { addresses: await started, ...node }
}

/** Like `startServer`, but the node treats missing storage as `piko server` does without --dev. */
export async function startProductionServer(
  flags: readonly string[] = [],
  yaml = '',
): Promise<RunningServer> {
  const { started, ...node } = beginServer(flags, yaml, WORKERS, {})
  return { addresses: await started, ...node }
}

/** Starts a node without waiting until it is ready. */
export function beginServer(
  flags: readonly string[],
  yaml = '',
  workers = WORKERS,
  serverOptions: ServerOptions = DEV,
): StartingServer {
  const log = new LogWatch()
  const argv = lastWins([...SERVER_FLAGS, ...GRACE, ...AT_ONCE, ...flags])
  const config = loadConfig(serverConfig, { argv, file: settingsFile(yaml) })
  const server = new Server(config, log, { ...serverOptions, pool: testWorkers(log, workers) })
  const stop = once(async (options) => server.shutdown(options))
  // Also for a node that fails to start: it may have opened some of its ports.
  cleanUp(async () => stop())
  const started = server.start().then((addresses) => {
    UPSTREAM_PORTS.add(addresses.upstream)
    return addresses
  })
  return { started, log, stop, server }
}

/** Reloads a node with these settings. `flags` are the flags that it was started with. */
export async function reload(
  { server }: RunningServer,
  settings: object,
  flags: readonly string[] = [],
): Promise<void> {
  const argv = lastWins([...SERVER_FLAGS, ...GRACE, ...AT_ONCE, ...flags])
  const file = settingsFile(JSON.stringify(settings))
  await (server as Server).reload(loadConfig(serverConfig, { argv, file }), new Map())
}

/** `PIKO_TEST_WORKERS=2` runs the nodes of all tests with two workers; after `make piko`. */
export const WORKERS = Number(process.env['PIKO_TEST_WORKERS'] ?? 1)

function testWorkers(logger: LogWatch, count: number): WorkerPool | undefined {
  if (count === 1) return undefined
  const env = { ...process.env, PIKO_WORKER: 'server' }
  const program = { file: process.execPath, args: ['build/piko.cjs', 'server'], env }
  return new WorkerPool({ count, program, logger })
}

export interface AgentOptions {
  readonly endpointId?: string
  /** The scheme prefix of the service's address, such as `https://`. */
  readonly scheme?: string
  readonly flags?: readonly string[]
}

/** Starts an agent with one listener. It is shut down after the test. */
export async function startAgent(
  upstream: HostPort,
  service: { readonly port: number },
  { endpointId = ENDPOINT, scheme = '', flags = [] }: AgentOptions = {},
): Promise<RunningAgent> {
  const argv = agentArguments(upstream, flags)
  const config = loadConfig(agentHttpConfig, { argv })
  const addr = `${scheme}127.0.0.1:${service.port}`
  return runAgent(fromHttpConfig(config, [{ endpointId, addr }]), upstream)
}

export interface AgentOfOptions {
  readonly endpointIds: readonly string[]
  readonly flags?: readonly string[]
  /** Settings of each listener, as in the file: `{ timeout: '1s' }`. */
  readonly settings?: Readonly<Record<string, unknown>>
}

/** Starts one agent with a listener for each endpoint. It is shut down after the test. */
export async function startAgentOf(
  upstream: HostPort,
  service: { readonly port: number },
  options: AgentOfOptions,
): Promise<RunningAgent> {
  return runAgent(agentOfConfig(upstream, service, options), upstream)
}

/** Returns the config of `startAgentOf`, for starting or reloading an agent. */
export function agentOfConfig(
  upstream: HostPort,
  service: { readonly port: number },
  { endpointIds, flags = [], settings = {} }: AgentOfOptions,
): AgentConfig {
  const addr = String(service.port)
  const listeners = endpointIds.map((id) => ({ endpoint_id: id, addr, ...settings }))
  const file = settingsFile(JSON.stringify({ listeners }))
  return loadConfig(agentConfig, { argv: agentArguments(upstream, flags), file })
}

export interface TcpAgentOptions extends Omit<AgentOptions, 'scheme'> {
  /** `tls`: the service has a certificate, as for `piko agent tls`. */
  readonly protocol?: 'tcp' | 'tls'
}

/** Starts an agent for a TCP service. It is shut down after the test. */
export async function startTcpAgent(
  upstream: HostPort,
  service: { readonly port: number },
  { endpointId = ENDPOINT, flags = [], protocol }: TcpAgentOptions = {},
): Promise<RunningAgent> {
  const argv = agentArguments(upstream, flags)
  const config = loadConfig(agentTcpConfig, { argv })
  const addr = `127.0.0.1:${service.port}`
  return runAgent(fromTcpConfig(config, { endpointId, addr }, protocol), upstream)
}

/** Starts an agent for a network with these entries of `allow`. It is shut down after the test. */
export async function startNetworkAgent(
  upstream: HostPort,
  allow: readonly string[],
  options: Omit<AgentOptions, 'scheme'> = {},
): Promise<RunningAgent> {
  return runAgent(networkConfig(upstream, allow, options), upstream)
}

/** Returns the config of `startNetworkAgent`, for starting or reloading an agent. */
export function networkConfig(
  upstream: HostPort,
  allow: readonly string[],
  { endpointId = ENDPOINT, flags = [] }: Omit<AgentOptions, 'scheme'> = {},
): AgentConfig {
  const argv = agentArguments(upstream, ['--allow', allow.join(), ...flags])
  return fromNetworkConfig(loadConfig(agentNetworkConfig, { argv }), endpointId)
}

function agentArguments(upstream: HostPort, flags: readonly string[]): string[] {
  const url = ['--connect.url', `http://127.0.0.1:${upstream.port}`]
  return lastWins([...url, ...ONE_TUNNEL, ...GRACE, ...flags])
}

/** If the node is in this process, resolves once the first dial has succeeded or failed. */
async function runAgent(config: AgentConfig, upstream: HostPort): Promise<RunningAgent> {
  const log = new LogWatch()
  const agent = new Agent(config, log)
  await agent.start()
  const stop = once(async (options) => agent.shutdown(options))
  cleanUp(async () => stop())
  if (UPSTREAM_PORTS.has(upstream) && config.listeners.length > 0) {
    await Promise.race(DIAL_OUTCOMES.map(async (message) => log.logged(message)))
  }
  return { agent, log, stop }
}

/** A node with a connected agent. */
export class Piko {
  readonly node: RunningServer
  readonly agent: RunningAgent

  constructor(node: RunningServer, agent: RunningAgent) {
    this.node = node
    this.agent = agent
  }

  get proxy(): HostPort {
    return this.node.addresses.proxy
  }

  /** Opens a raw connection to the proxy port. Closed after the test. */
  async dial(): Promise<Wire> {
    return dialPort(this.proxy)
  }

  /** Requests a page of the admin port. */
  async admin(path: string): Promise<{ status: number; text: string }> {
    const response = await fetch(`http://127.0.0.1:${this.node.addresses.admin.port}${path}`)
    return { status: response.status, text: await response.text() }
  }

  /** The value of the first metric line that begins with `line`; NaN without one. */
  async metric(line: string): Promise<number> {
    const { text } = await this.admin('/metrics')
    const found = text.split('\n').find((candidate) => candidate.startsWith(line))
    return Number(found?.split(' ').at(-1) ?? Number.NaN)
  }
}

export async function startPiko(options: PikoOptions): Promise<Piko> {
  const node = await startServer(options.serverFlags)
  const agent = await startAgent(node.addresses.upstream, options.service, {
    ...(options.agentFlags && { flags: options.agentFlags }),
  })
  await node.log.logged('upstream connected')
  return new Piko(node, agent)
}

/** Starts Piko with a service whose connections the test handles itself. */
export async function pikoWithRawService(
  options: Omit<PikoOptions, 'service'> = {},
): Promise<{ piko: Piko; service: RawService }> {
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  return { service, piko: await startPiko({ ...options, service }) }
}

/** Starts Piko with a `node:http` service. */
export async function pikoWithHttpService(
  listener: Parameters<typeof HttpService.start>[0],
  options: Omit<PikoOptions, 'service'> = {},
): Promise<{ piko: Piko; service: HttpService }> {
  const service = await HttpService.start(listener)
  onTestFinished(async () => service.close())
  return { service, piko: await startPiko({ ...options, service }) }
}

/** Opens a raw connection. Closed after the test. */
export async function dialPort(address: HostPort): Promise<Wire> {
  const wire = await dial(address)
  onTestFinished(() => {
    wire.socket.destroy()
  })
  return wire
}

/** Writes a configuration file, which is removed after the test; none for ''. */
export function settingsFile(yaml: string): string | undefined {
  if (yaml === '') return undefined
  const folder = mkdtempSync(join(tmpdir(), 'piko-settings-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'piko.yaml')
  writeFileSync(file, yaml)
  return file
}

function once(
  action: (options?: StopOptions) => Promise<void>,
): (options?: StopOptions) => Promise<void> {
  let running: Promise<void> | undefined
  return async (options) => (running ??= action(options))
}

/** Keeps the last of several flags (`--a b` or `--a=b`) with one name. */
export function lastWins(argv: readonly string[]): string[] {
  const flags = new Map<string, readonly string[]>()
  for (let i = 0; i < argv.length; i++) {
    const written = argv[i] as string
    const [name] = written.split('=', 1)
    flags.set(name as string, written === name ? [written, argv[++i] as string] : [written])
  }
  return [...flags.values()].flat()
}

/** Sends a request on a new connection, and waits until the service has its head. */
export async function opened(piko: Piko, service: RawService, request: string) {
  const client = await piko.dial()
  client.send(request)
  const peer = await service.connection()
  await peer.head()
  return { client, peer }
}
