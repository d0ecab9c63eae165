import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { WebSocket, WebSocketServer } from 'ws'
import { allCores, CORE } from '../cores.ts'
import { freePorts } from '../free-ports.ts'
import { startOrigin } from '../nginx.ts'
import { buildCommands, ENDPOINT_ID, serverPorts } from '../piko-pair.ts'
import { kill, ProcessGroup, type RunningProcess } from '../process-group.ts'
import { waitForHttpOk, waitForPort } from '../readiness.ts'
import { capCpu } from './cpu-cap.ts'
import type { Program } from './deployment.ts'
import { type BalancerOptions, prepareBalancer, shareProxyPort } from './documented-balancer.ts'

const NODE_CORES = 0.15
const WEBSOCKET_ENDPOINT_ID = 'websockets'

/** Nodes behind a load balancer, through which the agent connects too. */
export class BalancedCluster {
  port = 0
  private readonly group = new ProcessGroup()
  private readonly nodes: { command: readonly string[]; process: RunningProcess }[] = []
  private readonly capRemovers: (() => Promise<void>)[] = []
  private webSocketService: WebSocketServer | undefined

  async start(
    { command: piko = [], serverFlags = [] }: Program,
    {
      nodeCount,
      ...options
    }: Pick<BalancerOptions, 'balancer' | 'requestsMax'> & { readonly nodeCount: number },
  ): Promise<void> {
    const { group } = this
    const { port } = await freePorts('port')
    const nodes = await Promise.all(Array.from({ length: nodeCount }, serverPorts))
    const { flags, token } = await shareProxyPort(port)
    for (const [index, ports] of nodes.entries()) {
      const command = [
        ...buildCommands(piko).server(ports, nodes[index - 1]?.gossip),
        ...flags,
        ...serverFlags,
      ]
      const process = group.start(`node-${index}`, CORE.proxies, command)
      this.nodes.push({ command, process })
      await waitForPort({ name: process.name, port: ports.proxy, processes: [process] })
    }
    const command = prepareBalancer({ ...options, directory: group.directory, port, nodes })
    this.port = port
    const processes = [
      group.start('balancer', allCores(), command),
      await this.startAgent(piko, token),
    ]
    await waitForHttpOk({
      name: 'balancer',
      port,
      processes,
      header: `x-piko-endpoint: ${ENDPOINT_ID}`,
    })
  }

  async openWebSocket(): Promise<WebSocket> {
    const headers = { 'x-piko-endpoint': WEBSOCKET_ENDPOINT_ID }
    const socket = new WebSocket(`ws://127.0.0.1:${this.port}`, { headers })
    await once(socket, 'open')
    return socket.on('error', () => {})
  }

  capNodes(nodes = this.nodes): void {
    for (const { process } of nodes) this.capRemovers.push(capCpu([process.pid], NODE_CORES))
  }

  /** Stops the last node gracefully, and starts it again under its CPU limit. */
  async restartNode(): Promise<void> {
    const node = this.nodes.at(-1)
    if (node === undefined) return
    node.process.child.kill('SIGTERM')
    await once(node.process.child, 'exit')
    node.process = this.group.start('restarted', CORE.proxies, node.command)
    this.capNodes([node])
  }

  async close(): Promise<void> {
    for (const { process } of this.nodes) kill(process.pid)
    for (const socket of this.webSocketService?.clients ?? []) socket.terminate()
    this.webSocketService?.close()
    await this.group.close()
    for (const removeCap of this.capRemovers) await removeCap()
  }

  private async startAgent(piko: readonly string[], token: string): Promise<RunningProcess> {
    const { origin, webSockets } = await freePorts('origin', 'webSockets')
    startOrigin(this.group, allCores(), origin)
    this.webSocketService = new WebSocketServer({ host: '127.0.0.1', port: webSockets })
    const listeners = [
      { endpoint_id: ENDPOINT_ID, addr: `127.0.0.1:${origin}`, access_log: { disable: true } },
      { endpoint_id: WEBSOCKET_ENDPOINT_ID, addr: `127.0.0.1:${webSockets}` },
    ]
    const connect = { url: `http://127.0.0.1:${this.port}`, token, tunnels: this.nodes.length }
    const path = join(this.group.directory, 'agent.yaml')
    writeFileSync(path, JSON.stringify({ listeners, connect, grace_period: '100ms' }))
    return this.group.start('agent', allCores(), [
      ...piko,
      'agent',
      'start',
      `--config.path=${path}`,
    ])
  }
}
