import { resolve } from 'node:path'
import { unreachable } from '#std/assert.ts'
import { CLUSTER_SECRET_FLAG, type TlsSetup } from '#test/support/tls/tls-setup.ts'
import type { AllocationMeter } from './allocation-meter.ts'
import { BenchError } from './bench-error.ts'
import { CORE } from './cores.ts'
import { createCredentials } from './credentials.ts'
import { freePorts } from './free-ports.ts'
import { startHop } from './nginx.ts'
import type { BenchOptions, ContenderName } from './options.ts'
import {
  buildCommands,
  ENDPOINT_ID,
  buildCurrentCommands,
  peerCommands,
  serverPorts,
  withFlags,
  withTls,
} from './piko-pair.ts'
import type { PairCommands } from './piko-pair.ts'
import type { ProcessGroup, RunningProcess } from './process-group.ts'
import { withDescendants } from './process-usage.ts'
import { waitForHttpOk, waitForPort } from './readiness.ts'
import { isInstalled } from './requirements.ts'

/** A running proxy setup under test, located between the load generator and the origin. */
export interface Contender {
  readonly name: ContenderName
  readonly port: number
  readonly isTls?: boolean
  /** The request header line that selects the endpoint, if this setup needs one. */
  readonly header: string | undefined
  /** The bearer token that requests must carry, if any. */
  readonly token?: string | undefined
  readonly processes: readonly RunningProcess[]
  /** The PIDs of the measured processes, including their children. Empty for `direct`. */
  readonly pids: readonly number[]
}

/** Returns the setups to benchmark: those given with `--contenders`, or else the default set. */
export function chooseContenders(options: BenchOptions): readonly ContenderName[] {
  const hasH2load = isInstalled('h2load')
  if (!hasH2load && options.contenders?.includes('http2') === true) {
    throw new BenchError('missing h2load: apt-get install nghttp2-client')
  }
  if (options.contenders !== undefined) return options.contenders
  const http2 = hasH2load ? (['http2'] as const) : []
  const optionalNames = (['previous', 'deployed', 'peer'] as const).filter(
    (name) => options[name] !== undefined,
  )
  return ['direct', 'nginx1', 'nginx2', 'piko', 'relayed', ...http2, ...optionalNames]
}

export interface StarterOptions {
  readonly originPort: number
  /** A log file name prefix, which keeps logs apart when a run uses several `ContenderStarter`s. */
  readonly prefix: string
  /** If set, every hop uses TLS except the last one, to the origin. */
  readonly tls: TlsSetup | undefined
  readonly meter: AllocationMeter
}

/** Starts the proxy setups under test, all of which forward to the same origin. */
export class ContenderStarter {
  private readonly group: ProcessGroup
  private readonly options: BenchOptions
  private readonly originPort: number
  private readonly prefix: string
  private readonly tls: TlsSetup | undefined
  private readonly meter: AllocationMeter

  constructor(
    group: ProcessGroup,
    options: BenchOptions,
    { originPort, prefix, tls, meter }: StarterOptions,
  ) {
    this.group = group
    this.options = options
    this.originPort = originPort
    this.prefix = prefix
    this.tls = tls
    this.meter = meter
  }

  async start(name: ContenderName): Promise<Contender> {
    switch (name) {
      case 'direct':
        return { name, port: this.originPort, header: undefined, processes: [], pids: [] }
      case 'nginx1':
        return this.startNginx(name, 1)
      case 'nginx2':
        return this.startNginx(name, 2)
      case 'piko':
      case 'http2':
      case 'previous':
      case 'deployed':
        return this.startPair(name, this.getCommands(name))
      case 'relayed':
        return this.startRelayed(name, this.getCommands(name))
      case 'service':
        return this.startNetworkService(name, this.getCommands(name))
      case 'peer':
        return this.startPair(name, this.peer())
      default:
        return unreachable(name)
    }
  }

  /** Starts two nodes that require a token, and that encrypt the hop between them. */
  async startProduction(name: ContenderName): Promise<Contender> {
    const { token, serverFlags, agentFlags } = await createCredentials()
    // The Go Piko relays to the other node's proxy port.
    const relayFlags =
      name === 'deployed'
        ? (this.tls?.clientFlags('--proxy.tls.client') ?? [])
        : [CLUSTER_SECRET_FLAG]
    const flags = { serverFlags: [...serverFlags, ...relayFlags], agentFlags }
    return this.startRelayed(name, withFlags(this.getCommands(name), flags), token)
  }

  private getCommands(name: ContenderName): PairCommands {
    const { nodeFlags } = this.meter
    if (name === 'deployed') return buildCommands([this.getProgramPath(name)])
    if (name !== 'previous') return buildCurrentCommands(this.options, nodeFlags)
    return buildCommands([process.execPath, ...nodeFlags, this.getProgramPath(name)])
  }

  private async startNginx(name: ContenderName, hops: 1 | 2): Promise<Contender> {
    const { first, second } = await freePorts('first', 'second')
    const ports = hops === 1 ? [first] : [first, second]
    const targets = [...ports.slice(1), this.originPort]
    const processes = ports.map((port, index) =>
      startHop(this.group, this.logName(`${name}-${index + 1}`), CORE.proxies, {
        port,
        targetPort: targets[index] as number,
        certificate: this.tls?.server,
        isTargetTls: this.tls !== undefined && index < hops - 1,
      }),
    )
    return this.waitUntilReady({ name, port: first, header: undefined, processes })
  }

  private async startPair(name: ContenderName, plainCommands: PairCommands): Promise<Contender> {
    const commands = withTls(plainCommands, this.tls)
    const ports = await serverPorts()
    const { header } = commands
    const processes = [
      this.launch(`${name}-server`, commands.server(ports)),
      this.launch(`${name}-agent`, commands.agent(ports, this.originPort)),
    ]
    return this.waitUntilReady({ name, port: ports.proxy, header, processes })
  }

  /**
   * Starts two nodes. Requests arrive at one node and are relayed to the other, which the agent is
   * connected to.
   */
  private async startRelayed(
    name: ContenderName,
    plainCommands: PairCommands,
    token?: string,
  ): Promise<Contender> {
    const commands = withTls(plainCommands, this.tls)
    const [owner, edge] = await Promise.all([serverPorts(), serverPorts()])
    const { header } = commands
    const ownerNode = this.launch(`${name}-owner`, commands.server(owner))
    await waitForPort({ name, port: owner.admin, processes: [ownerNode] })
    const processes = [
      ownerNode,
      this.launch(`${name}-edge`, commands.server(edge, owner.gossip)),
      this.launch(`${name}-agent`, commands.agent(owner, this.originPort)),
    ]
    return this.waitUntilReady({ name, port: edge.proxy, header, token, processes })
  }

  /** Starts a node and a network agent, and exposes the origin as a network service. */
  private async startNetworkService(
    name: ContenderName,
    plainCommands: PairCommands,
  ): Promise<Contender> {
    const commands = withTls(plainCommands, this.tls)
    const ports = await serverPorts()
    const { header } = commands
    const target = `127.0.0.1:${this.originPort}`
    const agent = commands.agent(ports, this.originPort)
    const network = agent.toSpliced(agent.indexOf('http'), 3, 'network', 'site', '--allow', target)
    const processes = [
      this.launch(`${name}-server`, commands.server(ports)),
      this.launch(`${name}-agent`, network),
    ]
    await waitForPort({ name, port: ports.admin, processes })
    const response = await fetch(`http://127.0.0.1:${ports.admin}/api/v1/services/${ENDPOINT_ID}`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ via: 'site', target, protocol: 'http' }),
    })
    if (!response.ok) throw new BenchError(`the service was refused: ${await response.text()}`)
    return this.waitUntilReady({ name, port: ports.proxy, header, processes })
  }

  private async waitUntilReady(started: Omit<Contender, 'pids'>): Promise<Contender> {
    const contender = { ...started, isTls: this.tls !== undefined }
    await waitForHttpOk(contender)
    return { ...contender, pids: withDescendants(contender.processes.map(({ pid }) => pid)) }
  }

  private getProgramPath(name: 'previous' | 'deployed'): string {
    const path = this.options[name]
    if (path === undefined) throw new BenchError(`the contender ${name} needs --${name} <path>`)
    return resolve(path)
  }

  private peer(): PairCommands {
    const { peer } = this.options
    if (peer === undefined) throw new BenchError('a peer needs --peer-server and --peer-agent')
    return peerCommands(peer)
  }

  private launch(name: string, command: readonly string[]): RunningProcess {
    return this.group.start(this.logName(name), CORE.proxies, command, this.meter.env)
  }

  private logName(name: string): string {
    return `${this.prefix}${name}`
  }
}
