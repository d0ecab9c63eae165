import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { readlinkSync } from 'node:fs'
import type { Server } from 'node:net'
import { BenchError } from '../bench-error.ts'
import type { LinkShape } from './shaped-link.ts'

export interface PacketShape extends LinkShape {
  /**
   * The size of the bottleneck queue, as the queueing delay when full. Packets that do not fit are
   * dropped.
   */
  readonly queueMs: number
  /** The maximum random extra delay in each direction. */
  readonly jitterMs?: number
  /** The packet loss rate in each direction, from 0 to 1. */
  readonly loss?: number
  /** The TCP congestion control algorithm on both ends. Defaults to CUBIC. */
  readonly congestion?: 'bbr' | 'cubic'
}

/** All addresses are in 198.18.0.0/15, which is reserved for benchmarks (RFC 2544). */
export const HOSTS = { near: '198.18.0.2', far: '198.18.1.2' } as const
const ROUTER = { near: '198.18.0.1', far: '198.18.1.1' } as const
const NAT = { first: '198.18.2.1', second: '198.18.2.2' } as const

/**
 * The fraction of a full-size packet that is TCP payload. The tbf rate limit also counts the
 * headers.
 */
export const PAYLOAD_FRACTION = 1_448 / 1_500

/** Command prefix that runs a command in a new network namespace. */
export const IN_NEW_NAMESPACE = ['unshare', '--net'] as const

const PASS_SOCKET_SCRIPT = `const server = require('node:net').createServer()
server.listen(0, '${HOSTS.far}', () => process.send('port', server, () => process.exit()))`

/**
 * Emulates a network link at the packet level, using real kernel TCP across three network
 * namespaces:
 *
 *     near ──tun── wire.c ──tun── router ──veth── far
 *                  delay,         rate and queue each way (tc-tbf(8)),
 *                  jitter, loss   NAT
 *
 * This process runs in the `near` namespace. The namespaces are anonymous, so the kernel removes
 * them when their processes exit.
 */
export class PacketLink {
  /** Command prefix that runs a command in the `far` network namespace. */
  readonly onFarSide: readonly string[]
  private readonly onRouter: readonly string[]
  private readonly wire: ChildProcess
  private readonly shape: PacketShape

  /**
   * Sets up the link. `wireProgram` is the path of the compiled wire.c. This process must have been
   * started in a new network namespace.
   */
  static async open(shape: PacketShape, wireProgram: string): Promise<PacketLink> {
    if (readlinkSync('/proc/self/ns/net') === readlinkSync(`/proc/${process.ppid}/ns/net`)) {
      throw new BenchError('a link of packets needs a network namespace of its own')
    }
    const [wire, far] = await Promise.all([
      spawnInNewNamespace(wireProgram),
      spawnInNewNamespace('sh', '-c', 'echo ready; exec cat'),
    ])
    return new PacketLink(shape, wire, far)
  }

  private constructor(shape: PacketShape, wire: ChildProcess, far: ChildProcess) {
    this.shape = shape
    this.wire = wire
    this.onRouter = buildNsenterPrefix(wire)
    this.onFarSide = buildNsenterPrefix(far)
    this.connect(far)
    this.limitRate()
    this.change({})
  }

  /** Overrides the link's RTT or packet loss rate. Pass `{}` to restore the configured values. */
  change(overrides: Partial<Pick<PacketShape, 'rttMs' | 'loss'>>): void {
    const { rttMs, jitterMs = 0, loss = 0 } = { ...this.shape, ...overrides }
    this.wire.stdin?.write(`${rttMs / 2} ${jitterMs} ${loss}\n`)
  }

  /**
   * Makes `server` listen in the `far` network namespace. A child process creates the socket there
   * and passes it to this process. This works because a socket stays in the namespace it was
   * created in.
   */
  async listenOnFarSide(server: Server): Promise<void> {
    const [program, ...args] = [...this.onFarSide, process.execPath, '-e', PASS_SOCKET_SCRIPT]
    const child = spawn(program, args, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })
    await new Promise<void>((resolve, reject) => {
      child.once('message', (_, port) => server.listen(port, resolve))
      child.once('disconnect', () => reject(new BenchError('cannot listen on the far side')))
    })
  }

  /** Enables source NAT on the router for new connections from the `far` namespace. */
  startNat(): void {
    this.nft(`add table ip router
      add chain ip router pass { type filter hook forward priority 0; }
      add chain ip router out { type nat hook postrouting priority 100; }
      add rule ip router out oifname wire0 snat to ${NAT.first}`)
  }

  /**
   * Changes the router's NAT address. Connections that use the old address lose all their packets.
   */
  changeNatAddress(): void {
    this.nft(`flush chain ip router out
      add rule ip router out oifname wire0 snat to ${NAT.second}
      add rule ip router pass ct reply ip daddr ${NAT.first} drop`)
  }

  private connect(far: ChildProcess): void {
    const congestion = `congctl ${this.shape.congestion ?? 'cubic'}`
    run(
      [...this.onRouter, 'ip', '-batch', '-'],
      `link set wire1 netns ${process.pid}
      link add lan type veth peer name eth0 netns ${far.pid}
      address add ${ROUTER.near}/24 dev wire0
      address add ${ROUTER.far}/24 dev lan
      link set wire0 txqueuelen 10000 up
      link set lan up`,
    )
    run([...this.onRouter, 'tee', '/proc/sys/net/ipv4/ip_forward'], '1')
    run(
      ['ip', '-batch', '-'],
      `link set lo up
      address add ${HOSTS.near}/32 dev wire1
      link set wire1 txqueuelen 10000 up
      route add 198.18.0.0/15 dev wire1 ${congestion}`,
    )
    // Set gso_max_segs to 1, or segmentation offload would put packets of up to 64 KiB in the
    // queue.
    run(
      [...this.onFarSide, 'ip', '-batch', '-'],
      `link set lo up
      address add ${HOSTS.far}/24 dev eth0
      link set eth0 gso_max_segs 1 up
      route add 198.18.0.0/15 via ${ROUTER.far} ${congestion}`,
    )
  }

  private limitRate(): void {
    const { bytesPerSecond, queueMs } = this.shape
    const bytesIn = (ms: number): number => Math.round((bytesPerSecond * ms) / 1_000)
    const burst = Math.max(3_200, bytesIn(4))
    const tbf = `tbf rate ${bytesPerSecond}bps burst ${burst} limit ${bytesIn(queueMs)}`
    run(
      [...this.onRouter, 'tc', '-batch', '-'],
      `qdisc add dev lan root ${tbf}
      qdisc add dev wire0 root ${tbf}`,
    )
  }

  private nft(rules: string): void {
    run([...this.onRouter, 'nft', rules])
  }
}

/**
 * Starts a program in a new network namespace and waits for its first output. The program must exit
 * when its stdin closes.
 */
async function spawnInNewNamespace(...command: readonly string[]): Promise<ChildProcess> {
  const [program, ...args] = [...IN_NEW_NAMESPACE, ...command]
  const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  return new Promise((resolve, reject) => {
    child.stdout.once('data', () => resolve(child))
    child.once('exit', () => reject(new BenchError(`${command[0]} did not start`)))
  })
}

function buildNsenterPrefix({ pid }: ChildProcess): string[] {
  return ['nsenter', `--net=/proc/${pid}/ns/net`]
}

function run([program = '', ...args]: readonly string[], input = ''): void {
  execFileSync(program, args, { input: input && `${input}\n`, stdio: 'pipe' })
}
