/*
 * The libc functions that Node has no API for. This is the only use of the experimental `node:ffi`.
 * A wrong signature or pointer can corrupt memory, so pass only integers and a value's own buffer.
 */

import { closeSync } from 'node:fs'

// From Linux's socket(2) and socket(7).
const AF_INET = 2
const AF_INET6 = 10
const SOCK_STREAM = 1
const SOCK_CLOEXEC = 0x80000
export const SOL_SOCKET = 1
export const SO_RCVBUF = 8
const SO_TYPE = 3

/** Failures are ignored, because each call only saves memory. */
interface LibcCalls {
  /** Returns the descriptor of a new TCP socket for IP version 4 or 6, or -1. */
  createSocket(family: number): number
  setSocketOption(fd: number, level: number, name: number, value: number): void
  /** Fills `value`. Returns false if the socket has no such option. */
  getSocketOption(fd: number, level: number, name: number, value: Uint32Array): boolean
  /** Returns the allocator's free pages to the kernel. */
  trimHeap(): void
}

export interface Libc extends LibcCalls {
  /** The receive buffer of a new TCP socket, and the largest that SO_RCVBUF can set. */
  readonly receiveBufferBytes: { readonly initial: number; readonly max: number }
}

const SIGNATURES = {
  socket: { arguments: ['int32', 'int32', 'int32'], return: 'int32' },
  setsockopt: { arguments: ['int32', 'int32', 'int32', 'buffer', 'uint32'], return: 'int32' },
  getsockopt: { arguments: ['int32', 'int32', 'int32', 'buffer', 'buffer'], return: 'int32' },
  malloc_trim: { arguments: ['uint64'], return: 'int32' },
}

type NativeFunction = (...values: (number | bigint | Uint32Array)[]) => number

interface Ffi {
  dlopen<Name extends string>(
    path: null,
    signatures: Record<Name, object>,
  ): { readonly functions: Record<Name, NativeFunction> }
}

/**
 * Returns undefined before Node 26.9, with musl, under `--permission`, on other platforms, and if
 * `node:ffi` has changed so that the calls fail.
 */
export function loadLibc(): Libc | undefined {
  // The size of `size_t` and the numbers of socket options depend on the platform.
  if (process.platform !== 'linux' || !['x64', 'arm64'].includes(process.arch)) return undefined
  const emitWarning: unknown = Reflect.get(process, 'emitWarning')
  try {
    // Users can do nothing about the module's ExperimentalWarning.
    process.emitWarning = () => {}
    const { functions } = (process.getBuiltinModule('node:ffi') as Ffi).dlopen(null, SIGNATURES)
    const integer = new Uint32Array(new ArrayBuffer(4))
    const calls: LibcCalls = {
      createSocket: (family) =>
        functions.socket(family === 6 ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0),
      setSocketOption: (fd, level, name, value) =>
        void functions.setsockopt(fd, level, name, integer.fill(value), integer.byteLength),
      getSocketOption: (fd, level, name, value) =>
        functions.getsockopt(fd, level, name, value, integer.fill(value.byteLength)) === 0,
      trimHeap: () => void functions.malloc_trim(0n),
    }
    return verifyCalls(calls, calls.createSocket(4))
  } catch {
    return undefined
  } finally {
    Object.assign(process, { emitWarning })
  }
}

/**
 * Tries each call on an unconnected socket. That also shows the receive buffer's bounds, which
 * /proc cannot: older kernels hide `rmem_max` in a container.
 */
function verifyCalls(calls: LibcCalls, fd: number): Libc | undefined {
  const value = new Uint32Array(new ArrayBuffer(4))
  const read = (name: number): number =>
    calls.getSocketOption(fd, SOL_SOCKET, name, value) ? (value[0] ?? 0) : 0
  const resize = (byteCount: number): number => {
    calls.setSocketOption(fd, SOL_SOCKET, SO_RCVBUF, byteCount)
    return read(SO_RCVBUF)
  }
  // Until this check passes, `fd` could be another file's, and must not be closed.
  if (read(SO_TYPE) !== SOCK_STREAM) return undefined
  try {
    const initial = read(SO_RCVBUF)
    if (resize(4_096) !== 2 * 4_096) return undefined
    calls.trimHeap()
    return { ...calls, receiveBufferBytes: { initial, max: resize(2 ** 29) } }
  } finally {
    closeSync(fd)
  }
}
