import { spawn, spawnSync } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** How haproxy chooses a node: in turn, or the one with the fewest connections. */
export const BALANCE = ['roundrobin', 'leastconn'] as const
export type Balance = (typeof BALANCE)[number]

/** All ports are on the loopback. */
export interface BalancerOptions {
  readonly balance: Balance | 'random'
  /** Its port, and the port of its statistics. */
  readonly port: number
  readonly statsPort: number
  /** The target port of each node, and the admin port for its readiness. */
  readonly nodes: readonly { readonly port: number; readonly admin: number }[]
  /** The most connections of clients. Default: 2,000. */
  readonly connectionsMax?: number
  /** Checks readiness with the defaults of haproxy: every 2 s, and three failures exclude. */
  readonly hasDefaultChecks?: boolean
  /** The address that it connects from; each has its own ephemeral ports. */
  readonly source?: string
}

/** Why haproxy cannot be used; undefined if it can. */
export function whyNoHaproxy(): string | undefined {
  const { error } = spawnSync('haproxy', ['-v'])
  return error === undefined ? undefined : 'haproxy is not installed (apt-get install haproxy)'
}

/**
 * Two 503 in a row exclude a node: after 0.2 s, long before a node that stops closes connections,
 * even if the machine is busy. A slow response is no failure.
 */
const CHECK = 'check inter 100ms fall 2 rise 1'

const STDERR_CHARACTERS_MAX = 2_000

/** An haproxy before one port of all nodes, with readiness checks, as operators use it. */
export class Balancer {
  readonly port: number
  /** Rejects if haproxy exits unexpectedly, with its output. */
  readonly failed: Promise<never>
  private readonly statsUrl: string
  private readonly folder = mkdtempSync(join(tmpdir(), 'piko-haproxy-'))
  private readonly file = join(this.folder, 'haproxy.cfg')
  private child: ChildProcess
  private fail: (error: Error) => void = () => {}

  constructor(options: BalancerOptions) {
    this.port = options.port
    this.statsUrl = `http://127.0.0.1:${options.statsPort}/;csv`
    this.failed = new Promise((_resolve, reject) => {
      this.fail = reject
    })
    this.failed.catch(() => {})
    writeFileSync(this.file, configuration(options))
    this.child = this.spawn()
  }

  get pid(): number | undefined {
    return this.child.pid
  }

  /** Kills haproxy, which breaks all its connections. It can be started again. */
  async kill(): Promise<void> {
    const { child } = this
    child.removeAllListeners('close')
    const ended = child.exitCode === null ? once(child, 'close') : undefined
    child.kill('SIGKILL')
    await ended
  }

  start(): void {
    this.child = this.spawn()
  }

  async stop(): Promise<void> {
    await this.kill()
    rmSync(this.folder, { recursive: true })
  }

  /** The number of connections since its start; undefined while it does not respond. */
  async connectionCount(): Promise<number | undefined> {
    try {
      const text = await (await fetch(this.statsUrl)).text()
      const [names = '', ...rows] = text.split('\n')
      const front = rows.find((row) => row.startsWith('front,FRONTEND,')) ?? ''
      return Number(front.split(',')[names.split(',').indexOf('stot')])
    } catch {
      return undefined
    }
  }

  private spawn(): ChildProcess {
    const child = spawn('haproxy', ['-f', this.file], { stdio: ['ignore', 'ignore', 'pipe'] })
    let text = ''
    child.stderr.on('data', (bytes: Buffer) => {
      text = (text + bytes.toString()).slice(-STDERR_CHARACTERS_MAX)
    })
    child.once('close', (code) =>
      this.fail(new Error(`haproxy exited unexpectedly with code ${code}: ${text}`)),
    )
    return child
  }
}

function configuration(options: BalancerOptions): string {
  const { balance, port, statsPort, nodes, source } = options
  const { connectionsMax = 2_000, hasDefaultChecks = false } = options
  const check = `${hasDefaultChecks ? 'check' : CHECK}${source ? ` source ${source}` : ''}`
  const servers = nodes.map(
    (node, i) => `  server n${i + 1} 127.0.0.1:${node.port} port ${node.admin} ${check}`,
  )
  return `global
  maxconn ${connectionsMax}
defaults
  mode http
  ${hasDefaultChecks ? '' : 'timeout check 1s'}
  timeout connect 2s
  timeout client 60s
  timeout server 60s
  timeout tunnel 1h
  option redispatch
  retries 3
  retry-on conn-failure
  option httpchk GET /ready
frontend front
  bind 127.0.0.1:${port}
  default_backend nodes
frontend stats
  bind 127.0.0.1:${statsPort}
  stats enable
  stats uri /
backend nodes
  balance ${balance}
${servers.join('\n')}
`
}
