import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { allCores } from '../cores.ts'
import { freePorts } from '../free-ports.ts'
import { commandsOf, serverPorts } from '../piko-pair.ts'
import type { ProcessGroup, Running } from '../process-group.ts'
import { answering, listening } from '../readiness.ts'
import type { Row } from './rows.ts'
import { Service } from './service.ts'
import { ShapedLink } from './shaped-link.ts'
import { onSide, TBF_HOSTS } from './tbf-link.ts'

/** One contender in one row. */
export interface Trial {
  readonly row: Row
  /** The commands of the programs; none for a direct connection. */
  readonly programs?: { readonly node: readonly string[]; readonly agent: readonly string[] }
  /** The name of the namespaces, if the row has tbf. */
  readonly tbf?: string
}

const LOCAL = '127.0.0.1'
const ENDPOINT_ID = 'bench'
export const ENDPOINT_HEADER = `x-piko-endpoint: ${ENDPOINT_ID}`

/** The command that runs a file of this folder. */
export function scriptCommand(file: string): string[] {
  const path = fileURLToPath(new URL(file, import.meta.url))
  return [process.execPath, '--import', import.meta.resolve('tsx'), path]
}

/**
 * The way from the client to the service:
 *
 *     client ─ [forward] ─ [second node] ─ node ═ link ═ agent ─ service
 *     client ═ link ═ service                                              direct
 */
export class Path {
  readonly service = new Service()
  /** The node first, then the agent. */
  readonly processes: Running[] = []
  /** Where the client connects. */
  port = 0
  private readonly link: ShapedLink | undefined
  private readonly trial: Trial
  private readonly group: ProcessGroup
  private readonly hosts: { readonly near: string; readonly far: string }
  /** The words in front of the commands on the far side of the link. */
  private readonly far: readonly string[]

  constructor(trial: Trial, group: ProcessGroup) {
    const { row, tbf } = trial
    this.trial = trial
    this.group = group
    this.hosts = tbf === undefined ? { near: LOCAL, far: LOCAL } : TBF_HOSTS
    this.far = tbf === undefined ? [] : onSide(tbf, 'far')
    const rate = tbf !== undefined && { bytesPerSecond: Infinity }
    this.link = row.link && new ShapedLink({ ...row.link, ...rate })
  }

  /** Resolves when a request has reached the service. */
  async open(): Promise<void> {
    const { programs, row } = this.trial
    const service = { host: this.hosts.far, port: await this.startService() }
    this.port = await (programs ? this.startPiko(programs, service) : this.behind(LOCAL, service))
    const { port, processes } = this
    await answering({ name: row.name, port, processes, header: ENDPOINT_HEADER })
  }

  private async startService(): Promise<number> {
    if (this.trial.tbf === undefined) {
      await once(this.service.server.listen(0, LOCAL), 'listening')
      return (this.service.server.address() as AddressInfo).port
    }
    const { port } = await freePorts('port')
    const command = [...scriptCommand('far-service.ts'), this.hosts.far, `${port}`]
    this.group.start('service', allCores(), [...this.far, ...command])
    return port
  }

  private async startPiko(
    { node, agent }: NonNullable<Trial['programs']>,
    service: { host: string; port: number },
  ): Promise<number> {
    const { load, isRelayed = false } = this.trial.row
    const owner = await serverPorts()
    this.start('node', commandsOf(node).server(owner))
    await listening({ name: 'node', port: owner.upstream, processes: this.processes })
    const linkPort = await this.behind(this.hosts.near, { host: LOCAL, port: owner.upstream })
    const kind = load === 'tcp' ? 'tcp' : 'http'
    const words = ['agent', kind, ENDPOINT_ID, `${service.host}:${service.port}`]
    this.start('agent', [...this.far, ...agent, ...words, ...dials(this.hosts.near, linkPort)])
    const edge = isRelayed ? await serverPorts() : owner
    if (isRelayed) this.start('edge', commandsOf(node).server(edge, owner.gossip))
    if (kind === 'http') return edge.proxy
    const { port } = await freePorts('port')
    const forward = ['forward', 'tcp', `${LOCAL}:${port}`, ENDPOINT_ID]
    this.start('forward', [...agent, ...forward, ...dials(LOCAL, edge.proxy)])
    return port
  }

  /** The port on `host` that leads to `target` over the link. */
  private async behind(host: string, target: { host: string; port: number }): Promise<number> {
    return this.link?.open(host, target) ?? target.port
  }

  private start(name: string, command: readonly string[]): void {
    this.processes.push(this.group.start(name, allCores(), command))
  }
}

function dials(host: string, port: number): string[] {
  return ['--connect.url', `http://${host}:${port}`]
}
