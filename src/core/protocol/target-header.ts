import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { parseNotice, serializeNotice } from './node-notice.ts'
import { parseTarget } from './target.ts'

/** The header at the start of each stream to a listener with `dials-targets`. */
export interface TargetHeader {
  /** The target, normalized by `parseTarget`. */
  readonly target: HostPort
  /** The caller's identity, for the agent's log. Truncated if too long. */
  readonly caller: string
}

/**
 * Maximum header size. It fits the longest target (259 bytes) and the longest caller (1024 bytes).
 */
export const TARGET_HEADER_BYTES_MAX = 1_300

const LINE_FEED = 10

/**
 * Encodes the header as one ASCII line, with the caller percent-encoded. The connection's bytes
 * follow it.
 *
 *     10.0.0.7:5432 203.0.113.9 as alice\n
 */
export function encodeTargetHeader({ target, caller }: TargetHeader): Uint8Array {
  const line = `${formatHostPort(target)} ${serializeNotice(caller)}\n`
  return Uint8Array.from(line, (character) => character.charCodeAt(0))
}

export type TargetHeaderResult =
  | { readonly kind: 'more' }
  | { readonly kind: 'header'; readonly header: TargetHeader; readonly byteLength: number }
  | { readonly kind: 'violation' }

/** Decodes the header at the start of `bytes`. */
export function decodeTargetHeader(bytes: Uint8Array): TargetHeaderResult {
  const end = bytes.subarray(0, TARGET_HEADER_BYTES_MAX).indexOf(LINE_FEED)
  if (end < 0) return { kind: bytes.length < TARGET_HEADER_BYTES_MAX ? 'more' : 'violation' }
  const line = String.fromCharCode(...bytes.subarray(0, end))
  const [, rawTarget = '', caller] = /^([!-~]+) ([ -~]*)$/.exec(line) ?? []
  const target = parseTarget(rawTarget)
  if (target === undefined) return { kind: 'violation' }
  const header = { target, caller: parseNotice(caller) ?? '' }
  return { kind: 'header', header, byteLength: end + 1 }
}
