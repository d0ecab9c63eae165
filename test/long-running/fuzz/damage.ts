import { Buffer } from 'node:buffer'
import fc from 'fast-check'
import type { Arbitrary } from 'fast-check'
import { unreachable } from '#std/assert.ts'

/** One change of the input. Positions are fractions, to fit any length. */
export type Mutation =
  | { readonly kind: 'flip'; readonly at: number; readonly bit: number }
  | { readonly kind: 'set'; readonly at: number; readonly byte: number }
  | { readonly kind: 'cut' | 'double'; readonly at: number; readonly bytes: number }
  | { readonly kind: 'insert'; readonly at: number; readonly bytes: readonly number[] }
  | { readonly kind: 'end'; readonly at: number }

const at = fc.double({ min: 0, max: 1, noNaN: true, maxExcluded: true })
/** Bytes with a meaning for parsers. */
const telling = fc.constantFrom(0, 1, 2, 9, 10, 13, 32, 58, 59, 125, 126, 127, 128, 254, 255)
const byte = fc.oneof(telling, fc.nat(255))

const anyMutation: Arbitrary<Mutation> = fc.oneof(
  fc.record({ kind: fc.constant('flip' as const), at, bit: fc.nat(7) }),
  fc.record({ kind: fc.constant('set' as const), at, byte }),
  fc.record({ kind: fc.constantFrom('cut' as const, 'double' as const), at, bytes: fc.nat(40) }),
  fc.record({
    kind: fc.constant('insert' as const),
    at,
    bytes: fc.array(byte, { minLength: 1, maxLength: 6 }),
  }),
  fc.record({ kind: fc.constant('end' as const), at }),
)

/** A few changes, or none in one of three cases. */
export const mutations: Arbitrary<readonly Mutation[]> = fc.oneof(
  fc.constant<readonly Mutation[]>([]),
  fc.array(anyMutation, { minLength: 1, maxLength: 2 }),
  fc.array(anyMutation, { minLength: 1, maxLength: 8 }),
)

/** Applies the changes in order. */
export function applyMutations(bytes: Uint8Array, all: readonly Mutation[]): Uint8Array {
  return all.reduce(applyMutation, bytes)
}

/** Valid bytes with a few changes, or none in one of three cases. */
export function damaged(whole: Arbitrary<Uint8Array>): Arbitrary<Uint8Array> {
  return fc.tuple(whole, mutations).map(([bytes, all]) => applyMutations(bytes, all))
}

function applyMutation(bytes: Uint8Array, mutation: Mutation): Uint8Array {
  const place = Math.floor(mutation.at * bytes.length)
  const before = bytes.subarray(0, place)
  const behind = bytes.subarray(place)
  switch (mutation.kind) {
    case 'flip':
      return bytes.map((value, index) => (index === place ? value ^ (1 << mutation.bit) : value))
    case 'set':
      return bytes.map((value, index) => (index === place ? mutation.byte : value))
    case 'cut':
      return join(before, behind.subarray(mutation.bytes))
    case 'double':
      return join(before, behind.subarray(0, mutation.bytes), behind)
    case 'insert':
      return join(before, Uint8Array.from(mutation.bytes), behind)
    case 'end':
      return before
    default:
      return unreachable(mutation)
  }
}

function join(...parts: readonly Uint8Array[]): Uint8Array {
  return Uint8Array.from(Buffer.concat(parts))
}

/** Mostly valid values, so that the rest of the input is checked, too. */
export function mostly<Value>(right: Arbitrary<Value>, odd: Arbitrary<Value>): Arbitrary<Value> {
  return fc.oneof({ weight: 20, arbitrary: right }, { weight: 1, arbitrary: odd })
}

/** The sizes of the chunks of a stream: mostly tiny, sometimes one chunk. */
export const cuts: Arbitrary<readonly number[]> = fc.oneof(
  fc.constant([]),
  fc.array(fc.integer({ min: 1, max: 9 }), { maxLength: 80 }),
  fc.array(fc.integer({ min: 1, max: 300 }), { maxLength: 10 }),
)

/** Splits the bytes into copies of pieces of these sizes; the last piece is the rest. */
export function pieces(bytes: Uint8Array, sizes: readonly number[]): Uint8Array[] {
  const cut: Uint8Array[] = []
  let from = 0
  for (const size of sizes) {
    if (from >= bytes.length) return cut
    cut.push(Uint8Array.from(bytes.subarray(from, from + size)))
    from += size
  }
  if (from < bytes.length) cut.push(Uint8Array.from(bytes.subarray(from)))
  return cut
}
