import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { allCores } from '../cores.ts'
import { freePorts } from '../free-ports.ts'
import { buildCommands, serverPorts } from '../piko-pair.ts'
import { ProcessGroup } from '../process-group.ts'
import type { RunningProcess } from '../process-group.ts'
import { waitForHttpOk, waitForPort } from '../readiness.ts'
import { HOSTS, PacketLink } from './packet-link.ts'
import { Service } from './service.ts'
import { ShapedLink } from './shaped-link.ts'
import type { Contender, Trial } from './trial.ts'

export interface Address {
  readonly host: string
  readonly port: number
}

/** The address that a client connects to, and the service reachable through it. */
export interface Route extends Address {
  readonly service: Service
}

interface Endpoint {
  readonly id: string
  readonly protocol: 'http' | 'tcp'
}

/** A running tunnel server: a Piko node or frps. */
interface TunnelServer {
  /** The port that agents connect to. */
  readonly upstreamPort: number
  agentCommand(endpoint: Endpoint, target: Address, server: Address): string[]
  /**
   * Returns the loopback port that clients use to reach `endpoint`, starting any extra processes
   * needed.
   */
  openClientPort(endpoint: Endpoint): Promise<number>
}

const LOCAL = '127.0.0.1'
const ENDPOINT_ID = 'bench'
export const ENDPOINT_HEADER = `x-piko-endpoint: ${ENDPOINT_ID}`

/**
 * The network path from the client to the service. Its child processes are killed when this process
 * exits.
 *
 *     client ─ [forward] ─ [second node] ─ node ═ link ═ agent ─ service
 *     client ─ frps ═ link ═ frpc ─ service
 *     client ═ link ═ service                                              direct
 */
export class Path {
  /** The child processes in start order: first the node, then the agent. */
  readonly processes: RunningProcess[] = []
  private readonly group = new ProcessGroup()
  readonly directory = this.group.directory
  private readonly trial: Trial
  private readonly packets: PacketLink | undefined
  private readonly hosts: { readonly near: string; readonly far: string }
  private server: TunnelServer | undefined

  static async open(trial: Trial): Promise<Path> {
    const { row, contender, wireProgram } = trial
    const path = new Path(trial, row.packets && (await PacketLink.open(row.packets, wireProgram)))
    if (row.load === 'new-address') path.link.startNat()
    if (contender.kind === 'piko') path.server = await path.startPiko(contender)
    if (contender.kind === 'frp') path.server = await path.startFrp(contender)
    return path
  }

  private constructor(trial: Trial, packets: PacketLink | undefined) {
    this.trial = trial
    this.packets = packets
    this.hosts = packets === undefined ? { near: LOCAL, far: LOCAL } : HOSTS
  }

  /**
   * The packet-level link, for workloads that change its RTT, loss or NAT address. Throws if the
   * scenario has no such link.
   */
  get link(): PacketLink {
    if (this.packets === undefined) throw new Error('the row has no link of packets')
    return this.packets
  }

  /**
   * Starts a service and exposes it through the setup under test. Resolves once a request has
   * reached the service.
   */
  async route(): Promise<Route> {
    const { name, load } = this.trial.row
    const { service, ...target } = await this.directRoute()
    const protocol = load === 'tcp' ? 'tcp' : 'http'
    const clientAddress = await this.expose({ id: ENDPOINT_ID, protocol }, target)
    await waitForHttpOk({
      name,
      ...clientAddress,
      processes: this.processes,
      header: ENDPOINT_HEADER,
    })
    return { ...clientAddress, service }
  }

  /**
   * Starts a service at the remote end of the link and returns a route that bypasses the tunnel.
   */
  async directRoute(): Promise<Route> {
    const service = new Service()
    await (this.packets?.listenOnFarSide(service.server) ??
      once(service.server.listen(0, LOCAL), 'listening'))
    return { host: this.hosts.far, port: getPort(service), service }
  }

  /**
   * Exposes `target`, at the remote end of the link, as `endpoint`. Returns the address that
   * clients connect to.
   */
  async expose(endpoint: Endpoint, target: Address): Promise<Address> {
    const { server } = this
    if (server === undefined) return this.routeOverLink(target)
    const upstream = await this.routeOverLink({ host: this.hosts.near, port: server.upstreamPort })
    this.startOnFarSide('agent', server.agentCommand(endpoint, target, upstream))
    return { host: LOCAL, port: await server.openClientPort(endpoint) }
  }

  /**
   * Starts a second agent and service for the endpoint next to the node, so their traffic bypasses
   * the emulated link.
   */
  async addNearAgent(): Promise<Service> {
    const { server } = this
    if (server === undefined) throw new Error('a direct connection has no agents')
    const service = new Service()
    await once(service.server.listen(0, LOCAL), 'listening')
    const command = server.agentCommand(
      { id: ENDPOINT_ID, protocol: 'http' },
      { host: LOCAL, port: getPort(service) },
      { host: this.hosts.near, port: server.upstreamPort },
    )
    this.start('second agent', command)
    return service
  }

  startOnFarSide(name: string, command: readonly string[]): void {
    this.start(name, [...(this.packets?.onFarSide ?? []), ...command])
  }

  private async startPiko({ node, agent }: Contender & { kind: 'piko' }): Promise<TunnelServer> {
    const owner = await serverPorts()
    const upstream = { host: this.hosts.near, port: owner.upstream }
    const toLinkAddress = (arg: string): string =>
      arg === `${LOCAL}:${upstream.port}` ? formatAddress(upstream) : arg
    this.start('node', buildCommands(node).server(owner).map(toLinkAddress))
    await waitForPort({ name: 'node', ...upstream, processes: this.processes })
    return {
      upstreamPort: upstream.port,
      agentCommand: ({ id, protocol }, target, server) =>
        agent.concat('agent', protocol, id, formatAddress(target), buildConnectFlags(server)),
      openClientPort: async ({ id, protocol }) => {
        const edge = this.trial.row.isRelayed === true ? await serverPorts() : owner
        if (edge !== owner) this.start('edge', buildCommands(node).server(edge, owner.gossip))
        if (protocol === 'http') return edge.proxy
        const { port } = await freePorts('port')
        const forward = ['forward', 'tcp', `${LOCAL}:${port}`, id]
        this.start('forward', [
          ...agent,
          ...forward,
          ...buildConnectFlags({ host: LOCAL, port: edge.proxy }),
        ])
        return port
      },
    }
  }

  /**
   * Starts frps. Each endpoint maps to an frp TCP proxy in a load-balancing group, which allows
   * several agents per endpoint.
   */
  private async startFrp({ frps, frpc }: Contender & { kind: 'frp' }): Promise<TunnelServer> {
    const ports = await freePorts('upstream', 'http', 'tcp')
    const upstream = { host: this.hosts.near, port: ports.upstream }
    const buildFrpCommand = (program: string, config: object): string[] => {
      const file = join(this.directory, `frp-${this.processes.length}.json`)
      writeFileSync(file, JSON.stringify(config))
      return [program, '--config', file]
    }
    const bindSettings = { bindAddr: upstream.host, bindPort: upstream.port, proxyBindAddr: LOCAL }
    this.start('node', buildFrpCommand(frps, bindSettings))
    await waitForPort({ name: 'frps', ...upstream, processes: this.processes })
    return {
      upstreamPort: upstream.port,
      agentCommand: ({ id, protocol }, target, server) => {
        const proxy = {
          name: `${id}-${target.host}`,
          type: 'tcp',
          localIP: target.host,
          localPort: target.port,
          remotePort: ports[protocol],
          loadBalancer: { group: id },
        }
        const serverSettings = { serverAddr: server.host, serverPort: server.port }
        return buildFrpCommand(frpc, { ...serverSettings, loginFailExit: false, proxies: [proxy] })
      },
      openClientPort: async ({ protocol }) => ports[protocol],
    }
  }

  /** Returns an address that reaches `target` through the emulated link. */
  private async routeOverLink(target: Address): Promise<Address> {
    const { shaped } = this.trial.row
    if (shaped === undefined) return target
    return { host: LOCAL, port: await new ShapedLink(shaped).open(LOCAL, target) }
  }

  private start(name: string, command: readonly string[]): void {
    this.processes.push(this.group.start(name, allCores(), command))
  }
}

function getPort({ server }: Service): number {
  return (server.address() as AddressInfo).port
}

function formatAddress({ host, port }: Address): string {
  return `${host}:${port}`
}

function buildConnectFlags(server: Address): string[] {
  return ['--connect.url', `http://${formatAddress(server)}`]
}
