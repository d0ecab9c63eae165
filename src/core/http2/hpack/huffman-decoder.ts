import { CODE_BITS, CODES, EOS } from './huffman-code.ts'

/** Error values that `decodeHuffman` returns instead of a length (RFC 7541 §5.2). */
export const CONTAINS_EOS = -1
export const BAD_PADDING = -2

/**
 * A decoder state is an internal node of the Huffman tree, representing the bits read since the
 * last symbol. State 0 is the root, and EOS_STATE is a terminal state.
 */
const EOS_STATE = 256
const STATE_COUNT = EOS_STATE + 1

/**
 * The transition table. Each step consumes four bits and emits at most one symbol, because the
 * shortest code has five bits.
 *
 *     TRANSITIONS[state << 4 | bits] = symbol << 16 | HAS_SYMBOL | next state << 4
 */
const TRANSITIONS = new Uint32Array(STATE_COUNT << 4)
const HAS_SYMBOL = 1
const STATE_MASK = 0xff_f0

/** The states in which a string may end: after at most seven bits of EOS. */
const ACCEPTING_STATES = new Uint8Array(STATE_COUNT)

fillTables()

/** Returns the maximum decoded length of a Huffman string of `encodedBytes` bytes. */
export function decodedBytesMax(encodedBytes: number): number {
  return Math.floor((encodedBytes * 8) / 5)
}

/**
 * Decodes a range of `encoded`, and returns the length of the string, CONTAINS_EOS or BAD_PADDING.
 * Bytes beyond the end of `target` are counted and dropped.
 */
export function decodeHuffman(
  encoded: Uint8Array,
  start: number,
  end: number,
  target: Uint8Array,
): number {
  const capacity = target.length
  let length = 0
  let transition = 0
  for (let offset = start; offset < end; offset++) {
    const byte = encoded[offset] as number
    transition = TRANSITIONS[(transition & STATE_MASK) | (byte >> 4)] as number
    if (length < capacity) target[length] = transition >> 16
    length += transition & HAS_SYMBOL
    transition = TRANSITIONS[(transition & STATE_MASK) | (byte & 0x0f)] as number
    if (length < capacity) target[length] = transition >> 16
    length += transition & HAS_SYMBOL
  }
  const state = (transition & STATE_MASK) >> 4
  if (state === EOS_STATE) return CONTAINS_EOS
  return ACCEPTING_STATES[state] === 1 ? length : BAD_PADDING
}

function fillTables(): void {
  const tree = buildCodeTree()
  for (let index = 0; index < TRANSITIONS.length; index++) {
    TRANSITIONS[index] = computeTransition(tree, index >> 4, index & 0x0f)
  }
  for (let paddingBits = 0, state = 0; paddingBits <= 7; paddingBits++) {
    ACCEPTING_STATES[state] = 1
    state = tree[state * 2 + 1] as number
  }
}

/**
 * Builds the Huffman tree. `tree[state * 2 + bit]` is the next state, or `~symbol` (negative) for a
 * leaf.
 */
function buildCodeTree(): Int16Array {
  const tree = new Int16Array(EOS_STATE * 2)
  let stateCount = 1
  for (let symbol = 0; symbol <= EOS; symbol++) {
    const code = CODES[symbol] as number
    let state = 0
    for (let shift = (CODE_BITS[symbol] as number) - 1; shift > 0; shift--) {
      const branch = state * 2 + ((code >> shift) & 1)
      if (tree[branch] === 0) tree[branch] = stateCount++
      state = tree[branch] as number
    }
    tree[state * 2 + (code & 1)] = ~symbol
  }
  return tree
}

function computeTransition(tree: Int16Array, fromState: number, bits: number): number {
  let state = fromState
  let output = 0
  for (let shift = 3; shift >= 0 && state !== EOS_STATE; shift--) {
    const nextCode = tree[state * 2 + ((bits >> shift) & 1)] as number
    if (nextCode >= 0) state = nextCode
    else if (~nextCode === EOS) state = EOS_STATE
    else {
      output = (~nextCode << 16) | HAS_SYMBOL
      state = 0
    }
  }
  return output | (state << 4)
}
