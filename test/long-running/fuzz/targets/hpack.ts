import { deepStrictEqual } from 'node:assert/strict'
import fc from 'fast-check'
import {
  type DecodeResult,
  HeaderDecoder,
  type HeaderListLimits,
} from '#core/http2/hpack/header-decoder.ts'
import { HeaderEncoder } from '#core/http2/hpack/header-encoder.ts'
import { CODE_BITS, CODES, EOS } from '#core/http2/hpack/huffman-code.ts'
import { STATIC_TABLE } from '#core/http2/hpack/static-table.ts'
import { mutations, mostly, applyMutations } from '../damage.ts'
import { fuzzTarget } from '../fuzz-target.ts'

type Field = readonly [name: string, value: string]

const binary = (value: number, bits: number) => value.toString(2).padStart(bits, '0')
const CODE_TEXTS = [...CODES].map((code, symbol) => binary(code, CODE_BITS[symbol] as number))
const SYMBOLS = new Map(CODE_TEXTS.map((code, symbol) => [code, symbol]))

function integer(pattern: number, prefixBits: number, value: number): number[] {
  const mask = 2 ** prefixBits - 1
  if (value < mask) return [pattern | value]
  const bytes = [pattern | mask]
  let rest = value - mask
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push(128 + (rest % 128))
  return [...bytes, rest]
}

function huffman(symbols: readonly number[]): number[] {
  const bits = symbols.map((symbol) => CODE_TEXTS[symbol]).join('')
  return (bits.match(/.{1,8}/g) ?? []).map((byte) => Number.parseInt(byte.padEnd(8, '1'), 2))
}

const symbols = fc.oneof(
  fc.array(fc.nat(255)),
  fc.array(fc.nat(EOS), { maxLength: 3 }),
  mostly(fc.nat(200), fc.nat(5_000)).map((length) => Array<number>(length).fill(97)),
)
const string = fc.tuple(symbols, fc.boolean()).map(([all, isHuffman]) => {
  const bytes = isHuffman ? huffman(all) : all
  return integer(isHuffman ? 0x80 : 0, 7, bytes.length).concat(bytes)
})
const index = mostly(
  fc.oneof(fc.integer({ min: 1, max: 61 }), fc.integer({ min: 55, max: 63 })),
  fc.oneof(fc.nat(80), fc.integer({ min: 2 ** 32 - 2, max: 2 ** 32 + 1 })),
)
const literal = fc
  .tuple(fc.constantFrom(0x40, 0x40, 0x10, 0), fc.oneof(fc.constant(0), index), string, string)
  .map(([pattern, at, name, value]) =>
    integer(pattern, pattern === 0x40 ? 6 : 4, at).concat(at === 0 ? name : [], value),
  )
const indexed = index.map((at) => integer(0x80, 7, at))
const sizeUpdate = mostly(fc.nat(256), fc.nat(5_000)).map((bytes) => integer(0x20, 5, bytes))
const parts = fc.tuple(
  mostly(fc.constant([]), fc.array(sizeUpdate, { maxLength: 3 })),
  fc.array(fc.oneof(literal, literal, indexed)),
)
const step = fc.record({
  block: parts.map((all) => Uint8Array.from(all.flat(2))),
  damage: fc.oneof(fc.constant([]), mutations),
  limits: fc.record({
    listBytesMax: fc.oneof(fc.constant(65_536), fc.nat(1_000)),
    fieldsMax: fc.nat(30),
  }),
})

/**
 * Damaged header blocks give the same results as with a naive decoder. It also reads every accepted
 * list back from our encoder.
 */
export const hpack = fuzzTarget(
  'hpack',
  fc.tuple(fc.constantFrom(256, 4_096), fc.array(step, { minLength: 1 })),
  ([tableBytes, steps]) => {
    const decoder = new HeaderDecoder(tableBytes)
    const naive = new NaiveDecoder(tableBytes)
    const encoder = new HeaderEncoder()
    const nextHop = new NaiveDecoder(tableBytes)
    encoder.setTableBytesMax(tableBytes)
    for (const { block, damage, limits } of steps) {
      const bytes = applyMutations(block, damage)
      const decoded = decoder.decode(bytes, limits)
      const isBroken = decoded.kind === 'broken'
      deepStrictEqual(isBroken ? BROKEN : decoded, naive.decode(bytes, limits))
      if (isBroken) return
      if (decoded.kind === 'fields') {
        deepStrictEqual(nextHop.decode(encoder.encode(decoded.fields), limits), decoded)
      }
    }
  },
)

const BROKEN: DecodeResult = { kind: 'broken', reason: '' }

/** Thrown by the naive decoder at a decoding error. */
class Broken extends Error {}

const sizeOf = (fields: readonly Field[]) =>
  fields.reduce((bytes, [name, value]) => bytes + name.length + value.length + 32, 0)

/** RFC 7541 bit by bit. It builds the whole list before it looks at a limit. */
class NaiveDecoder {
  readonly #setting: number
  readonly #table: Field[] = []
  #tableBytesMax: number
  #bytes: number[] = []

  constructor(setting: number) {
    this.#setting = setting
    this.#tableBytesMax = setting
  }

  decode(block: Uint8Array, { listBytesMax, fieldsMax }: HeaderListLimits): DecodeResult {
    this.#bytes = [...block].toReversed()
    const list: Field[] = []
    try {
      while (this.#bytes.length > 0) this.#read(list)
    } catch (error) {
      if (error instanceof Broken) return BROKEN
      throw error
    }
    if (list.length > fieldsMax || sizeOf(list) > listBytesMax) return { kind: 'too-large' }
    return { kind: 'fields', fields: list.flat() }
  }

  #read(list: Field[]): void {
    const first = this.#bytes.at(-1) as number
    if (first >= 0x80) list.push(this.#entry(this.#integer(7)))
    else if (first >> 5 === 1) {
      this.#tableBytesMax = this.#integer(5)
      if (list.length > 0 || this.#tableBytesMax > this.#setting) throw new Broken()
    } else {
      const at = this.#integer(first >= 0x40 ? 6 : 4)
      const field: Field = [at === 0 ? this.#string() : this.#entry(at)[0], this.#string()]
      list.push(field)
      if (first >= 0x40) this.#table.unshift(field)
    }
    while (sizeOf(this.#table) > this.#tableBytesMax) this.#table.pop()
  }

  #entry(at: number): Field {
    const known = STATIC_TABLE[at - 1]
    const field: Field | undefined = known ? [known.name, known.value] : this.#table[at - 62]
    if (field === undefined) throw new Broken()
    return field
  }

  #byte(): number {
    const byte = this.#bytes.pop()
    if (byte === undefined) throw new Broken()
    return byte
  }

  #integer(prefixBits: number): number {
    let value = this.#byte() % 2 ** prefixBits
    let goesOn = value === 2 ** prefixBits - 1
    for (let shift = 0; goesOn; shift += 7) {
      const byte = this.#byte()
      value += (byte % 128) * 2 ** shift
      goesOn = byte >= 128
      if (shift > 28 || value >= 2 ** 32) throw new Broken()
    }
    return value
  }

  #string(): string {
    const isHuffman = (this.#bytes.at(-1) ?? 0) >= 0x80
    const bytes: number[] = []
    for (let left = this.#integer(7); left > 0; left--) bytes.push(this.#byte())
    return String.fromCharCode(...(isHuffman ? symbolsOf(bytes) : bytes))
  }
}

function symbolsOf(bytes: readonly number[]): number[] {
  const found: number[] = []
  let code = ''
  for (const bit of bytes.map((byte) => binary(byte, 8)).join('')) {
    code += bit
    const symbol = SYMBOLS.get(code)
    if (symbol === undefined) continue
    found.push(symbol)
    code = ''
  }
  if (found.includes(EOS) || !/^1{0,7}$/.test(code)) throw new Broken()
  return found
}
