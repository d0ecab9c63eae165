import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createSecureContext } from 'node:tls'
import { freePorts, reservePort } from '#benchmarks/free-ports.ts'
import { TestCa } from '../../support/tls/certificates.ts'
import { isAnswered } from './clients.ts'
import { boundPeerSocket } from './paced-transfers.ts'
import { MemoryGroup } from './memory-group.ts'

/** Has the logs of the latest scenario. */
const LOG_DIRECTORY = 'build/memory'

/** 20 Mbit/s. */
const UPLINK_BYTES_PER_MS = 2_500

/** A node and an agent with TLS, each under its chart's default memory limit. */
export class Testbed {
  readonly transfers
  readonly ticker
  readonly programs = []
  /** Quiet connections that outlast every burst. */
  fleet = new Set()
  readonly sessions = []
  readonly secureContext
  proxyPort = 0
  upstreamPort = 0
  forwardPort = 0
  private readonly command
  private readonly directory = mkdtempSync(join(tmpdir(), 'piko-memory-'))
  private readonly ca = new TestCa('Test CA', this.directory)
  private readonly sockets = new Set()
  private readonly servers = []

  /** `command` is the Node binary and the bundle. */
  constructor(command, transfers) {
    this.command = command
    this.transfers = transfers
    this.ticker = transfers.ticker
    this.secureContext = createSecureContext({ ca: this.ca.pem, ecdhCurve: 'X25519' })
  }

  async start({ client, hasRelay, hasSlowUplink, workers = 1, nodeMib = 512, agentMib = 256 }) {
    const { http, http2, tcp } = await this.transfers.startServices()
    this.servers.push(http, http2, tcp)
    const node = await this.startNode('node', nodeMib, [`--workers=${workers}`])
    const joinFlag = `--cluster.join=127.0.0.1:${node['cluster.gossip']}`
    const entry = hasRelay ? await this.startNode('relay', nodeMib, [joinFlag]) : node
    this.proxyPort = entry.proxy
    this.upstreamPort = node.upstream
    const services = { app: http, other: http, h2c: http2, db: tcp }
    const listeners = Object.entries(services).map(([id, server]) => ({
      endpoint_id: id,
      addr: `${server === http2 ? 'h2c://' : ''}127.0.0.1:${server.address().port}`,
      protocol: server === tcp ? 'tcp' : 'http',
    }))
    const file = join(this.directory, 'agent.yaml')
    writeFileSync(file, JSON.stringify({ listeners }))
    const port = hasSlowUplink ? await this.startUplink() : node.upstream
    this.run('agent', agentMib, ['agent', 'start', `--config.path=${file}`, ...this.toFlags(port)])
    if (client === 'tcp') {
      this.forwardPort = await reservePort()
      const args = ['forward', 'tcp', `127.0.0.1:${this.forwardPort}`, 'db']
      this.run('forward', agentMib, [...args, ...this.toFlags(entry.proxy)])
    }
    while (!(await isAnswered(this, 'app')) || !(await isAnswered(this, 'other'))) {
      if (this.deadPrograms.length > 0) throw new Error(`${this.deadPrograms[0]} did not start`)
      await this.ticker.after(200)
    }
  }

  /** cgroup v1 kills no program for its sockets, so one above its limit counts as dead too. */
  get deadPrograms() {
    return this.programs
      .filter(
        ({ child, group }) =>
          (child.exitCode ?? child.signalCode) !== null ||
          group.killCount ||
          group.peakMib > group.limitMib,
      )
      .map(({ name }) => name)
  }

  /** Destroys the socket when the test ends. */
  track(socket) {
    this.sockets.add(socket.once('connect', () => boundPeerSocket(socket)))
    return socket.on('error', () => {}).on('close', () => this.sockets.delete(socket))
  }

  keepClients() {
    this.fleet = new Set(this.sockets)
  }

  disconnectClients() {
    for (const socket of this.sockets) if (!this.fleet.has(socket)) socket.destroy()
  }

  async stop() {
    for (const { child } of this.programs) child.kill('SIGKILL')
    for (const socket of this.sockets) socket.destroy()
    for (const server of this.servers) {
      server.close()
      server.closeAllConnections?.()
    }
    for (const { group } of this.programs) await group.remove(this.ticker)
    this.ticker.stop()
    rmSync(this.directory, { recursive: true })
  }

  private toFlags(port) {
    return [`--connect.url=https://127.0.0.1:${port}`, `--connect.tls.root-cas=${this.ca.cert}`]
  }

  private async startNode(name, limitMib, flags) {
    const ports = await freePorts('proxy', 'upstream', 'admin', 'cluster.gossip')
    const { cert, key } = this.ca.issue()
    this.run(name, limitMib, [
      'server',
      `--cluster.secret=${'s'.repeat(32)}`,
      // Clients come from 127.0.1.0/24, and count as public.
      '--proxy.limits.exempt=127.0.0.1/32',
      ...Object.entries(ports).map(([port, number]) => `--${port}.bind-addr=127.0.0.1:${number}`),
      ...['proxy', 'upstream'].flatMap((port) => [
        `--${port}.tls.cert=${cert}`,
        `--${port}.tls.key=${key}`,
      ]),
      ...flags,
    ])
    return ports
  }

  private run(name, limitMib, args) {
    const group = new MemoryGroup(name, limitMib)
    const [shell, ...rest] = [...group.launcher, ...this.command, ...args]
    const env = { PATH: process.env['PATH'], HOME: this.directory }
    mkdirSync(LOG_DIRECTORY, { recursive: true })
    const log = openSync(join(LOG_DIRECTORY, `${name}.log`), 'w')
    this.programs.push({
      name,
      group,
      child: spawn(shell, rest, { stdio: ['ignore', log, log], env }),
    })
    closeSync(log)
  }

  /** Starts a TCP proxy that limits what the agent sends, and returns its port. */
  private async startUplink() {
    let freeAtMs = 0
    const server = createServer((agent) => {
      const node = connect(this.upstreamPort, '127.0.0.1').on('error', () => agent.destroy())
      node.pipe(agent.on('error', () => node.destroy()))
      agent.on('data', (chunk) => {
        node.write(chunk)
        if (this.transfers.isHurried) return
        freeAtMs = Math.max(freeAtMs, performance.now()) + chunk.length / UPLINK_BYTES_PER_MS
        agent.pause()
        void this.ticker.after(freeAtMs - performance.now()).then(() => agent.resume())
      })
    })
    this.servers.push(server)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return server.address().port
  }
}
