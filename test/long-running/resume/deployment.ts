import { execFileSync } from 'node:child_process'
import { ProcessCluster, type ServerNode } from '../cluster/process-cluster.ts'
import type { Program, Testbed } from './testbed.ts'

const NODE_PORTS = { proxy: 8000, upstream: 8001, admin: 8002, gossip: 8003 }
export const PORTS = { ...NODE_PORTS, tcp: 9000 }
const WORKERS = 2

/** The indexes of the nodes to which haproxy sends clients and tunnels. */
export interface Layout {
  readonly entryNodes: readonly number[]
  readonly tunnelNodes: readonly number[]
}

/** Nodes with workers and default timeouts, behind haproxy. */
export class Deployment {
  readonly indexes: readonly number[]
  /** How long each graceful shutdown took. */
  readonly stopTimesMs: number[] = []
  private readonly cluster: ProcessCluster
  private readonly nodes: ServerNode[] = []
  private readonly testbed: Testbed
  private readonly layout: Layout
  private balancer: Program | undefined

  constructor(testbed: Testbed, layout: Layout) {
    this.testbed = testbed
    this.layout = layout
    this.indexes = [...new Set([...layout.entryNodes, ...layout.tunnelNodes])]
    this.cluster = new ProcessCluster({
      directory: testbed.directory,
      nodeFlags: ({ name, host }) => {
        const port = {
          bind_addr: `${host.address}:${PORTS.tcp}`,
          endpoint: 'tcp-port',
          public: true,
        }
        return [this.cluster.configFlag(name, { workers: WORKERS, proxy: { tcp_ports: [port] } })]
      },
      onLine: (name, { text }) => testbed.log(name, text),
    })
    this.cluster.hasRandomIds = true
  }

  async start(): Promise<void> {
    for (const index of this.indexes) {
      const host = this.testbed.nodeHosts[index]
      this.nodes[index] = await this.cluster.createNode({ host, ports: NODE_PORTS })
    }
    await Promise.all(this.indexes.map(async (index) => this.startNode(index)))
    await this.restartBalancer()
  }

  /** Kills the nodes. The testbed kills haproxy. */
  async stop(): Promise<void> {
    await this.cluster.stop()
  }

  async startNode(index: number): Promise<void> {
    await this.nodes[index].start()
  }

  async stopNode(index: number, signal: NodeJS.Signals): Promise<void> {
    const startMs = performance.now()
    this.testbed.log('test', `${signal} n${index + 1}`)
    await this.nodes[index].stop(signal)
    if (signal === 'SIGTERM') this.stopTimesMs.push(performance.now() - startMs)
  }

  getWorkerPids(index: number): number[] {
    const { pid } = this.nodes[index].process
    const children = execFileSync('pgrep', ['-P', String(pid)], { encoding: 'utf8' })
    return children.split('\n').filter(Boolean).map(Number)
  }

  /** SIGTERM is haproxy's hard stop, which closes all connections. */
  async restartBalancer(): Promise<void> {
    const { testbed, layout } = this
    await this.balancer?.stop('SIGTERM')
    const listen = (port: number, mode: string, indexes: readonly number[]) => [
      `listen port${port}`,
      `mode ${mode}`,
      `bind :${port}`,
      ...indexes.map((i) => `server n${i + 1} ${testbed.nodeHosts[i].address}:${port}`),
    ]
    const lines = [
      BALANCER_DEFAULTS,
      ...listen(PORTS.proxy, 'http', layout.entryNodes),
      ...listen(PORTS.tcp, 'tcp', layout.entryNodes),
      ...listen(PORTS.upstream, 'http', layout.tunnelNodes),
    ]
    const file = testbed.writeFile('haproxy.cfg', `${lines.join('\n')}\n`)
    this.balancer = testbed.run('haproxy', testbed.balancerHost, ['haproxy', '-f', file])
  }
}

const BALANCER_DEFAULTS = `global
  maxconn 1000
defaults
  balance roundrobin
  timeout connect 2s
  timeout client 60s
  timeout server 60s
  timeout tunnel 1h
  option redispatch
  option httpchk GET /ready
  default-server check port ${PORTS.admin} inter 1s rise 1`
