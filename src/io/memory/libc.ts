/*
 * The libc functions that Node has no API for. This is the only use of the experimental `node:ffi`.
 * A wrong signature or pointer can corrupt memory, so pass only integers and a value's own buffer.
 */

/** Failures are ignored, because each call only saves memory. */
export interface Libc {
  setSocketOption(fd: number, level: number, name: number, value: number): void
  /** Fills `value`. Returns false if the socket has no such option. */
  getSocketOption(fd: number, level: number, name: number, value: Uint32Array): boolean
  /** Returns the allocator's free pages to the kernel. */
  trimHeap(): void
}

const SIGNATURES = {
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

/** Returns undefined before Node 26, with musl, under `--permission` and on other platforms. */
export function loadLibc(): Libc | undefined {
  // The size of `size_t` and the numbers of socket options depend on the platform.
  if (process.platform !== 'linux' || !['x64', 'arm64'].includes(process.arch)) return undefined
  const emitWarning: unknown = Reflect.get(process, 'emitWarning')
  try {
    // Users can do nothing about the module's ExperimentalWarning.
    process.emitWarning = () => {}
    const { functions } = (process.getBuiltinModule('node:ffi') as Ffi).dlopen(null, SIGNATURES)
    const integer = new Uint32Array(new ArrayBuffer(4))
    return {
      setSocketOption: (fd, level, name, value) =>
        void functions.setsockopt(fd, level, name, integer.fill(value), integer.byteLength),
      getSocketOption: (fd, level, name, value) =>
        functions.getsockopt(fd, level, name, value, integer.fill(value.byteLength)) === 0,
      trimHeap: () => void functions.malloc_trim(0n),
    }
  } catch {
    return undefined
  } finally {
    Object.assign(process, { emitWarning })
  }
}
