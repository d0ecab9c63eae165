import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { WebSocket, WebSocketServer } from 'ws'
import { BenchError } from '../bench-error.ts'
import { CORE } from '../cores.ts'
import { buildCommands } from '../piko-pair.ts'
import { cpuUs } from '../process-usage.ts'
import { Deployment } from './deployment.ts'
import type { Figures, WorkloadOptions, WorkloadResult } from './workload.ts'

const CONNECTIONS = 500
const MESSAGE = 'x'.repeat(40)
const MESSAGES_PER_BURST = 5
/** At the default rate, Piko acknowledges a connection's messages once in this time. */
const SAMPLE_SECONDS = 16
const WARM_UP_SAMPLES = 1.5

/** Echoes small WebSocket messages through all programs simultaneously. */
export async function measureMessages(options: WorkloadOptions): Promise<WorkloadResult> {
  const { group, programs, messageIntervalMs, seconds = SAMPLE_SECONDS } = options
  const service = await startEchoService()
  const servicePort = (service.address() as AddressInfo).port
  const loads: EchoLoad[] = []
  try {
    for (const { command } of programs) {
      const deployment = await Deployment.startNode(group, buildCommands(command))
      await deployment.connectAgent({ tunnels: 1, core: CORE.proxies, servicePort })
      loads.push(new EchoLoad(deployment))
    }
    await Promise.all(loads.map(async (load) => load.start(messageIntervalMs)))
    await delay(WARM_UP_SAMPLES * seconds * 1_000)
    const rounds: Figures[][] = []
    while (rounds.length < options.rounds)
      rounds.push(await Promise.all(loads.map(async (load) => load.sample(seconds))))
    const title = `${CONNECTIONS} WebSockets, ${MESSAGE.length} B every ${messageIntervalMs} ms`
    return { title, rounds }
  } finally {
    for (const load of loads) await load.stop()
    service.close()
  }
}

async function startEchoService(): Promise<WebSocketServer> {
  const service = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  service.on('connection', (socket) => {
    socket.on('message', (data) => socket.send(data)).on('error', () => socket.terminate())
  })
  await once(service, 'listening')
  return service
}

/** The clients of one deployment, which take turns to send a message. */
class EchoLoad {
  private readonly deployment: Deployment
  private readonly sockets: WebSocket[] = []
  private timer: NodeJS.Timeout | undefined
  private sentCount = 0
  private echoCount = 0

  constructor(deployment: Deployment) {
    this.deployment = deployment
  }

  async start(intervalMs: number): Promise<void> {
    const { sockets } = this
    const url = `ws://127.0.0.1:${this.deployment.ports.proxy}`
    while (sockets.length < CONNECTIONS) {
      const socket = new WebSocket(url, { headers: { 'x-piko-endpoint': 'e0' } })
      socket.on('message', () => (this.echoCount += 1)).on('error', () => socket.terminate())
      sockets.push(socket)
      await once(socket, 'open')
    }
    const sendBurst = (): void => {
      for (let i = 0; i < MESSAGES_PER_BURST; i++)
        sockets[this.sentCount++ % CONNECTIONS]?.send(MESSAGE)
    }
    this.timer = setInterval(sendBurst, (intervalMs * MESSAGES_PER_BURST) / CONNECTIONS).unref()
  }

  async sample(seconds: number): Promise<Figures> {
    const { deployment } = this
    const pids = deployment.processes.map(({ pid }) => pid)
    const [startUs, startBytes] = [cpuUs(pids), deployment.readTunnelBytes()]
    this.echoCount = 0
    await delay(seconds * 1_000)
    if (this.sockets.some(({ readyState }) => readyState !== WebSocket.OPEN))
      throw new BenchError('a WebSocket was closed')
    return {
      'CPU µs/echo': (cpuUs(pids) - startUs) / this.echoCount,
      'tunnel B/echo': (deployment.readTunnelBytes() - startBytes) / this.echoCount,
      'echoes/s': this.echoCount / seconds,
    }
  }

  async stop(): Promise<void> {
    clearInterval(this.timer)
    for (const socket of this.sockets) socket.terminate()
    await this.deployment.stop()
  }
}
