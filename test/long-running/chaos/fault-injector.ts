import { connect, createServer } from 'node:net'
import type { AddressInfo, Server, Socket } from 'node:net'
import { randomBelow } from '#std/prng.ts'
import type { Random } from '#std/prng.ts'

/** How a connection fails: an orderly end, a reset, or the end of one direction only. */
const CLOSE_MODES = ['fin', 'rst', 'half'] as const
type CloseMode = (typeof CLOSE_MODES)[number]

/**
 * The number of bytes before the failure: within a request head; within small bodies and between
 * frames; within large bodies and frames.
 */
const MAX_OFFSETS = [200, 4_000, 300_000] as const

export interface FaultInjectorOptions {
  /** The target port. */
  readonly port: number
  readonly random: Random
  /** The fraction of connections that fail. */
  readonly rate: number
  /** Multiplies the number of bytes before a failure, for connections that carry many requests. */
  readonly offsetScale: number
}

/** A TCP proxy that breaks connections at a random byte offset. */
export class FaultInjector {
  /** The number of broken connections. */
  kills = 0
  private readonly options: FaultInjectorOptions
  private readonly server: Server
  private active = true

  private constructor(options: FaultInjectorOptions) {
    this.options = options
    this.server = createServer({ allowHalfOpen: true }, (socket) => this.forward(socket))
  }

  static async start(options: FaultInjectorOptions): Promise<FaultInjector> {
    const injector = new FaultInjector(options)
    await new Promise<void>((resolve) => injector.server.listen(0, '127.0.0.1', resolve))
    return injector
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port
  }

  /** Breaks no further connections. */
  disable(): void {
    this.active = false
  }

  close(): void {
    this.server.close()
  }

  private forward(client: Socket): void {
    const target = connect({ port: this.options.port, host: '127.0.0.1', allowHalfOpen: true })
    const fault = this.drawFault()
    let passed = 0
    for (const [from, to] of [
      [client, target],
      [target, client],
    ] as const) {
      from.setNoDelay(true)
      from.on('data', (chunk: Buffer) => {
        passed += chunk.length
        const excess = fault === undefined || !this.active ? 0 : passed - fault.afterBytes
        // The failure may be in the middle of a chunk.
        const kept = excess > 0 ? chunk.subarray(0, Math.max(0, chunk.length - excess)) : chunk
        if (!to.write(kept)) from.pause()
        if (excess > 0 && fault !== undefined) this.kill(from, to, fault.closeMode)
      })
      to.on('drain', () => from.resume())
      from.on('end', () => to.end())
      from.on('error', () => to.destroy())
      from.on('close', () => to.destroySoon())
    }
  }

  private drawFault(): { afterBytes: number; closeMode: CloseMode } | undefined {
    const { random, rate, offsetScale } = this.options
    if (random() >= rate) return undefined
    const maxOffset = MAX_OFFSETS[randomBelow(random, MAX_OFFSETS.length)] as number
    const closeMode = CLOSE_MODES[randomBelow(random, CLOSE_MODES.length)] as CloseMode
    return { afterBytes: randomBelow(random, maxOffset * offsetScale), closeMode }
  }

  private kill(from: Socket, to: Socket, closeMode: CloseMode): void {
    this.kills += 1
    if (closeMode === 'rst') {
      from.resetAndDestroy()
      to.resetAndDestroy()
    } else if (closeMode === 'fin') {
      from.destroySoon()
      to.destroySoon()
    } else {
      // Ends one direction, and drops its further bytes.
      to.end()
      from.removeAllListeners('data')
      from.resume()
    }
  }
}
