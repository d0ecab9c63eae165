import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'

export interface LinkShape {
  /** The bandwidth in each direction. */
  readonly bytesPerSecond: number
  readonly rttMs: number
}

/** One direction of one connection. */
interface Flow {
  readonly from: Socket
  readonly to: Socket
  /** Chunks queued for transmission. `null` marks the end of the stream. */
  readonly queuedChunks: (Buffer | null)[]
  /** Bytes read from `from` but not yet written to `to`. */
  bufferedBytes: number
}

const PACKET_BYTES = 1_448
const QUEUE_BYTES = 32_768

/**
 * A TCP proxy that emulates the bandwidth and latency of a link. Connections share the bandwidth
 * round-robin, much as TCP connections share a bottleneck. There is no packet loss and no slow
 * start.
 */
export class ShapedLink {
  private readonly shape: LinkShape

  constructor(shape: LinkShape) {
    this.shape = shape
  }

  /** Starts proxying from a free port on `host` to `target`, and returns that port. */
  async open(host: string, target: { host: string; port: number }): Promise<number> {
    const [forwardWire, returnWire] = [new Wire(this.shape), new Wire(this.shape)]
    const options = { noDelay: true, allowHalfOpen: true }
    const server = createServer(options, (near) => {
      const far = connect({ ...target, ...options })
      forwardWire.carry(near, far)
      returnWire.carry(far, near)
    })
    await once(server.listen(0, host), 'listening')
    return (server.address() as AddressInfo).port
  }
}

/**
 * One direction of the emulated link:
 *
 *     flows (round-robin) ──▶ rate limit ──▶ delay of RTT / 2 ──▶ destination sockets
 */
class Wire {
  private readonly shape: LinkShape
  /** The round-robin queue of flows that have data to send. */
  private readonly readyFlows: Flow[] = []
  private readonly flying: { flow: Flow; bytes: Buffer | null; arrivesMs: number }[] = []
  private readonly packetBytes: number
  private readonly bufferBytesMax: number
  /** The time at which the last packet finishes transmitting and the next one can start. */
  private nextSendAtMs = 0
  private timer: NodeJS.Timeout | undefined

  constructor(shape: LinkShape) {
    this.shape = shape
    const bytesPerMs = shape.bytesPerSecond / 1_000
    this.packetBytes = Math.max(PACKET_BYTES, 2 * bytesPerMs)
    this.bufferBytesMax = QUEUE_BYTES + bytesPerMs * shape.rttMs
  }

  carry(from: Socket, to: Socket): void {
    const flow: Flow = { from, to, queuedChunks: [], bufferedBytes: 0 }
    from.on('data', (bytes: Buffer) => this.enqueue(flow, bytes))
    from.on('end', () => this.enqueue(flow, null))
    from.on('error', () => to.destroy())
  }

  private enqueue(flow: Flow, bytes: Buffer | null): void {
    if (this.readyFlows.length === 0)
      this.nextSendAtMs = Math.max(this.nextSendAtMs, performance.now())
    if (flow.queuedChunks.push(bytes) === 1) this.readyFlows.push(flow)
    flow.bufferedBytes += bytes?.length ?? 0
    if (flow.bufferedBytes >= this.bufferBytesMax) flow.from.pause()
    this.advance()
  }

  private advance(): void {
    const nowMs = performance.now()
    while (this.readyFlows.length > 0 && this.nextSendAtMs <= nowMs)
      this.send(this.readyFlows.shift() as Flow)
    while ((this.flying[0]?.arrivesMs ?? Infinity) <= nowMs) this.deliver()
    const sendMs = this.readyFlows.length > 0 ? this.nextSendAtMs : Infinity
    const nextMs = Math.min(sendMs, this.flying[0]?.arrivesMs ?? Infinity)
    clearTimeout(this.timer)
    if (nextMs < Infinity) this.timer = setTimeout(() => this.advance(), nextMs - nowMs)
  }

  private send(flow: Flow): void {
    let bytes = flow.queuedChunks.shift() ?? null
    if (bytes !== null && bytes.length > this.packetBytes) {
      flow.queuedChunks.unshift(bytes.subarray(this.packetBytes))
      bytes = bytes.subarray(0, this.packetBytes)
    }
    if (flow.queuedChunks.length > 0) this.readyFlows.push(flow)
    this.nextSendAtMs += ((bytes?.length ?? 0) * 1_000) / this.shape.bytesPerSecond
    this.flying.push({ flow, bytes, arrivesMs: this.nextSendAtMs + this.shape.rttMs / 2 })
  }

  private deliver(): void {
    const { flow, bytes } = this.flying.shift() as Wire['flying'][number]
    if (bytes === null) return void flow.to.end()
    flow.to.write(bytes, () => {
      flow.bufferedBytes -= bytes.length
      if (flow.bufferedBytes < this.bufferBytesMax) flow.from.resume()
    })
  }
}
