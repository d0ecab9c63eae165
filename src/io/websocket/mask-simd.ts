/** Masks bytes in place. The mask is as in `applyMask`. */
export type MaskBytes = (bytes: Uint8Array, mask: number) => void

/** The bytes masked per call into WebAssembly: one memory page. */
const BLOCK_BYTES = 65_536

/**
 * The WebAssembly program. It masks 64 bytes per round, in place:
 *
 *     (memory (export "m") 1)
 *     (func (export "f") (param $at i32) (param $end i32) (param $word i32) (local $mask v128)
 *       (local.set $mask (i32x4.splat (local.get $word)))
 *       (loop
 *         ;; four times, with the offsets 0, 16, 32 and 48
 *         (v128.store (local.get $at) (v128.xor (v128.load (local.get $at)) (local.get $mask)))
 *         (br_if 0 (i32.lt_s (local.tee $at (i32.add (local.get $at) (i32.const 64)))
 *                            (local.get $end)))))
 */
const WASM_BYTECODE = Uint8Array.from(
  [
    [0x00, 0x61, 0x73, 0x6d, 0x01, 0x00, 0x00, 0x00],
    // Types, functions, memory, exports.
    [0x01, 0x07, 0x01, 0x60, 0x03, 0x7f, 0x7f, 0x7f, 0x00],
    [0x03, 0x02, 0x01, 0x00],
    [0x05, 0x03, 0x01, 0x00, 0x01],
    [0x07, 0x09, 0x02, 0x01, 0x6d, 0x02, 0x00, 0x01, 0x66, 0x00, 0x00],
    // Code section: its length, one function and its length, one local.
    [0x0a, 0x5c, 0x01, 0x5a, 0x01, 0x01, 0x7b],
    [0x20, 0x02, 0xfd, 0x11, 0x21, 0x03, 0x03, 0x40],
    encodeStoreAt(0),
    encodeStoreAt(16),
    encodeStoreAt(32),
    encodeStoreAt(48),
    [0x20, 0x00, 0x41, 0xc0, 0x00, 0x6a, 0x22, 0x00, 0x20, 0x01, 0x48, 0x0d, 0x00, 0x0b, 0x0b],
  ].flat(),
)

/** The instructions that mask 16 bytes. */
function encodeStoreAt(offset: number): number[] {
  const loadInstructions = [0x20, 0x00, 0x20, 0x00, 0xfd, 0x00, 0x04, offset]
  return [...loadInstructions, 0x20, 0x03, 0xfd, 0x51, 0xfd, 0x0b, 0x04, offset]
}

interface MaskWasmExports {
  readonly m: { readonly buffer: ArrayBuffer }
  readonly f: (at: number, end: number, word: number) => void
}

/**
 * Creates a masking function that uses WebAssembly SIMD. Even with copying to and from WebAssembly
 * memory, it takes half the time of a 32-bit loop. Returns undefined if the runtime lacks
 * WebAssembly, such as Node with `--jitless`.
 */
export function createSimdMask(): MaskBytes | undefined {
  const wasmExports = instantiate()
  if (wasmExports === undefined) return undefined
  const block = new Uint8Array(wasmExports.m.buffer)
  return (bytes, mask) => {
    const word = toLittleEndian(mask)
    for (let at = 0; at < bytes.length; at += BLOCK_BYTES) {
      const chunk = bytes.subarray(at, at + BLOCK_BYTES)
      block.set(chunk)
      wasmExports.f(0, chunk.length, word)
      chunk.set(chunk.length === BLOCK_BYTES ? block : block.subarray(0, chunk.length))
    }
  }
}

/** The subset of the WebAssembly API used here, which Node's type definitions omit. */
interface WasmRuntime {
  readonly Module: new (program: Uint8Array) => object
  readonly Instance: new (module: object) => { readonly exports: unknown }
}

function instantiate(): MaskWasmExports | undefined {
  const { WebAssembly: runtime } = globalThis as { WebAssembly?: WasmRuntime }
  if (runtime === undefined) return undefined
  try {
    return new runtime.Instance(new runtime.Module(WASM_BYTECODE)).exports as MaskWasmExports
  } catch {
    // The CPU or runtime does not support SIMD.
    return undefined
  }
}

/** Byte-swaps the mask, because WebAssembly memory is always little-endian. */
function toLittleEndian(mask: number): number {
  return (mask << 24) | ((mask & 0xff_00) << 8) | ((mask >>> 8) & 0xff_00) | (mask >>> 24)
}
