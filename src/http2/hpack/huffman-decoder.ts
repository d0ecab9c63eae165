import { CODE_BITS, CODES, EOS } from './huffman-code.ts'

/** Error values that `decodeHuffman` returns instead of a length (RFC 7541 §5.2). */
export const CONTAINS_EOS = -1
export const BAD_PADDING = -2

/**
 * A decoder state is an internal node of the Huffman tree, representing the bits read since the
 * last symbol. State 0 is the root, and AFTER_EOS is a terminal state.
 */
const AFTER_EOS = 256
const STATES = AFTER_EOS + 1

/**
 * The transition table. Each step consumes four bits and emits at most one symbol, because the
 * shortest code has five bits.
 *
 *     STEPS[state << 4 | bits] = symbol << 16 | HAS_SYMBOL | next state << 4
 */
const STEPS = new Uint32Array(STATES << 4)
const HAS_SYMBOL = 1
const STATE_MASK = 0xff_f0

/** The states in which a string may end: after at most seven bits of EOS. */
const ACCEPTING_STATES = new Uint8Array(STATES)

fillTables()

/** Returns the maximum decoded length of a Huffman string of `codedBytes` bytes. */
export function decodedBytesMax(codedBytes: number): number {
  return Math.floor((codedBytes * 8) / 5)
}

/**
 * Decodes a range of `coded`, and returns the length of the string, CONTAINS_EOS or BAD_PADDING.
 * Bytes beyond the end of `target` are counted and dropped.
 */
export function decodeHuffman(
  coded: Uint8Array,
  start: number,
  end: number,
  target: Uint8Array,
): number {
  const capacity = target.length
  let length = 0
  let step = 0
  for (let at = start; at < end; at++) {
    const byte = coded[at] as number
    step = STEPS[(step & STATE_MASK) | (byte >> 4)] as number
    if (length < capacity) target[length] = step >> 16
    length += step & HAS_SYMBOL
    step = STEPS[(step & STATE_MASK) | (byte & 0x0f)] as number
    if (length < capacity) target[length] = step >> 16
    length += step & HAS_SYMBOL
  }
  const state = (step & STATE_MASK) >> 4
  if (state === AFTER_EOS) return CONTAINS_EOS
  return ACCEPTING_STATES[state] === 1 ? length : BAD_PADDING
}

function fillTables(): void {
  const tree = buildCodeTree()
  for (let index = 0; index < STEPS.length; index++) {
    STEPS[index] = computeStep(tree, index >> 4, index & 0x0f)
  }
  for (let ones = 0, state = 0; ones <= 7; ones++) {
    ACCEPTING_STATES[state] = 1
    state = tree[state * 2 + 1] as number
  }
}

/**
 * Builds the Huffman tree. `tree[state * 2 + bit]` is the next state, or `~symbol` (negative) for a
 * leaf.
 */
function buildCodeTree(): Int16Array {
  const tree = new Int16Array(AFTER_EOS * 2)
  let states = 1
  for (let symbol = 0; symbol <= EOS; symbol++) {
    const code = CODES[symbol] as number
    let state = 0
    for (let shift = (CODE_BITS[symbol] as number) - 1; shift > 0; shift--) {
      const branch = state * 2 + ((code >> shift) & 1)
      if (tree[branch] === 0) tree[branch] = states++
      state = tree[branch] as number
    }
    tree[state * 2 + (code & 1)] = ~symbol
  }
  return tree
}

function computeStep(tree: Int16Array, from: number, bits: number): number {
  let state = from
  let output = 0
  for (let shift = 3; shift >= 0 && state !== AFTER_EOS; shift--) {
    const next = tree[state * 2 + ((bits >> shift) & 1)] as number
    if (next >= 0) state = next
    else if (~next === EOS) state = AFTER_EOS
    else {
      output = (~next << 16) | HAS_SYMBOL
      state = 0
    }
  }
  return output | (state << 4)
}
