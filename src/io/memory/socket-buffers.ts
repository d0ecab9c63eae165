import { closeSync } from 'node:fs'
import type { Socket } from 'node:net'
import { type Libc, SO_RCVBUF, SOL_SOCKET } from './libc.ts'

// From Linux's socket(7) and tcp(7).
/** Clearing it lets the kernel tune a buffer whose size was set. It exists since Linux 5.15. */
const SO_BUF_LOCK = 72
const IPPROTO_TCP = 6
const TCP_WINDOW_CLAMP = 10
const TCP_INFO = 11
const TCP_NOTSENT_LOWAT = 25
/** The index of `tcpi_min_rtt`, in microseconds, among the 32-bit words of `struct tcp_info`. */
const RTT_INDEX = 37

/** Small buffers cost more CPU time, so a few sockets share this fraction of the memory. */
const SHARED_FRACTION = 1 / 128
const UNSENT_BYTES = { min: 32 * 1024, max: 1024 * 1024 }
/** The response timeout already runs while a service reads this last part of an upload. */
export const SERVICE_UNSENT_BYTES_MAX = 128 * 1024
/** The kernel caps this size at `rmem_max`, and then doubles it to allow for its own overhead. */
const RECEIVE_BYTES = { min: 48 * 1024, max: 512 * 1024 }
const SMALL_RECEIVE_BYTES = 4 * 1024
const WINDOW_BYTES_MAX = 2 ** 30
/** Up to this round-trip time, even the smallest receive buffer carries 500 Mbit/s. */
const NEARBY_RTT_US_MAX = 1_000

/** A socket keeps its first limits, because shrinking an advertised window drops packets. */
const LIMITED = Symbol('limited')
const HAS_SMALL_BUFFER = Symbol('has small buffer')
type LimitedSocket = Socket & {
  [LIMITED]?: 'unsent' | 'both'
  [HAS_SMALL_BUFFER]?: boolean
  readonly _handle?: { readonly fd?: number; open(fd: number): number } | null
}

/**
 * Bounds the kernel's buffers for a TCP or TLS socket. Linux grows them to megabytes for a fast
 * transfer, and they stay full once the reader slows down. Tunnels have their flight limit instead.
 */
export class SocketBuffers {
  private readonly libc: Libc
  private readonly memory: { readonly limitBytes: number; readonly peerCount: number }
  private readonly tcpInfo = new Uint32Array(RTT_INDEX + 1)
  private readonly receiveBuffer = new Uint32Array(new ArrayBuffer(4))

  constructor(libc: Libc, memory: SocketBuffers['memory']) {
    this.memory = memory
    this.libc = libc
  }

  /** Limits unsent data. Data in flight does not count, so a distant peer keeps its throughput. */
  limitUnsent(socket: LimitedSocket, unsentBytesMax = Infinity): void {
    if (socket[LIMITED] !== undefined) return
    socket[LIMITED] = 'unsent'
    const byteCount = Math.min(unsentBytesMax, this.getSize(UNSENT_BYTES))
    this.libc.setSocketOption(getDescriptor(socket), IPPROTO_TCP, TCP_NOTSENT_LOWAT, byteCount)
  }

  /**
   * Also limits the receive buffer if the peer is nearby, since it gets one buffer per round trip.
   * The kernel's RTT tells, whereas the connect time would include a busy event loop's delay.
   */
  limitBoth(socket: LimitedSocket, unsentBytesMax?: number): void {
    if (socket[LIMITED] === 'both') return
    this.limitUnsent(socket, unsentBytesMax)
    socket[LIMITED] = 'both'
    const fd = getDescriptor(socket)
    if (hasSmallBuffer(socket)) this.setReceiveBuffer(fd, SMALL_RECEIVE_BYTES)
    else if (this.isNearby(fd)) this.limitReceiveBuffer(fd)
  }

  /**
   * Gives a socket a small receive buffer, which `limitBoth` then keeps from growing. Call it on
   * `connectionAttempt`, since the SYN already advertises a window. Node has no descriptor at that
   * point, so it gets ours.
   */
  openWithSmallBuffer(socket: LimitedSocket, family: number): void {
    const fd = this.libc.createSocket(family)
    if (fd < 0) return
    this.setReceiveBuffer(fd, SMALL_RECEIVE_BYTES)
    // With a locked size, the SYN would offer no window scaling, and 64 KiB would be the limit.
    this.libc.setSocketOption(fd, SOL_SOCKET, SO_BUF_LOCK, 0)
    if (socket._handle?.open(fd) === 0) socket[HAS_SMALL_BUFFER] = true
    else closeSync(fd)
  }

  /** Replaces a small receive buffer with the one that `limitBoth` gives other sockets. */
  enlarge(socket: LimitedSocket): void {
    const { libc } = this
    const fd = getDescriptor(socket)
    socket[HAS_SMALL_BUFFER] = false
    this.setReceiveBuffer(fd, libc.receiveBufferBytes.initial / 2)
    libc.setSocketOption(fd, IPPROTO_TCP, TCP_WINDOW_CLAMP, WINDOW_BYTES_MAX)
    if (this.isNearby(fd)) this.limitReceiveBuffer(fd)
    else libc.setSocketOption(fd, SOL_SOCKET, SO_BUF_LOCK, 0)
  }

  private isNearby(fd: number): boolean {
    const { libc, tcpInfo } = this
    if (!libc.getSocketOption(fd, IPPROTO_TCP, TCP_INFO, tcpInfo)) return false
    // Kernels before 4.6 leave the field at 0.
    return (tcpInfo[RTT_INDEX] || Infinity) <= NEARBY_RTT_US_MAX
  }

  private setReceiveBuffer(fd: number, byteCount: number): void {
    this.libc.setSocketOption(fd, SOL_SOCKET, SO_RCVBUF, byteCount)
  }

  /**
   * Never shrinks a buffer that has grown, because the kernel would drop data that its advertised
   * window allows. If `rmem_max` is too low to keep the size, the buffer stays unlimited.
   */
  private limitReceiveBuffer(fd: number): void {
    const { libc, receiveBuffer } = this
    if (!libc.getSocketOption(fd, SOL_SOCKET, SO_RCVBUF, receiveBuffer)) return
    const { initial, max } = libc.receiveBufferBytes
    const currentBytes = receiveBuffer[0] ?? 0
    const grownBytes = currentBytes > initial ? currentBytes : 0
    if (grownBytes > max) return
    const byteCount = Math.max(this.getSize(RECEIVE_BYTES), Math.ceil(grownBytes / 2))
    this.setReceiveBuffer(fd, byteCount)
  }

  private getSize({ min, max }: { readonly min: number; readonly max: number }): number {
    const { limitBytes, peerCount } = this.memory
    return Math.max(min, Math.min(max, (limitBytes * SHARED_FRACTION) / peerCount))
  }
}

export function hasSmallBuffer(socket: LimitedSocket): boolean {
  return socket[HAS_SMALL_BUFFER] === true
}

function getDescriptor(socket: LimitedSocket): number {
  return socket._handle?.fd ?? -1
}
