import { createHmac, timingSafeEqual } from 'node:crypto'
import type { SecretText } from '#io/config/schema/secret-text.ts'
import {
  RECORD_CLASS,
  readName,
  RECORD_TYPE,
  writeUint16s,
  writeName,
  writeRecord,
} from './dns-message.ts'
import type { DnsResponse } from './dns-message.ts'

/** A TSIG key shared between Piko and a name server (RFC 8945). */
export interface TsigKey {
  readonly keyName: string
  /** The HMAC algorithm, such as `hmac-sha256`. */
  readonly keyAlgorithm: string
  /** The shared secret, base64-encoded. */
  readonly keySecret: SecretText
}

/** The allowed clock skew. RFC 8945 §10 recommends this value. */
const FUDGE_SECONDS = 300

const TSIG_ERRORS: Readonly<Record<number, string>> = {
  16: "the TSIG key secret does not match the server's (BADSIG)",
  17: 'the server does not know this TSIG key name and algorithm (BADKEY)',
  18: 'the clock skew between Piko and the server exceeds 5 minutes (BADTIME)',
}

/**
 * Signs a message by appending a TSIG record (RFC 8945 §4.2). The message must not have any
 * additional records yet.
 */
export function signMessage(
  message: Buffer,
  key: TsigKey,
  wallClockMs: number,
): { bytes: Buffer; mac: Buffer } {
  const timeFields = Buffer.concat([Buffer.alloc(6), writeUint16s(FUDGE_SECONDS)])
  timeFields.writeUIntBE(Math.floor(wallClockMs / 1_000), 0, 6)
  const errorFields = writeUint16s(0, 0)
  const mac = computeMac(key, [message], [timeFields, errorFields])
  const id = message.subarray(0, 2)
  const algorithm = writeName(key.keyAlgorithm)
  const data = Buffer.concat([
    algorithm,
    timeFields,
    writeUint16s(mac.length),
    mac,
    id,
    errorFields,
  ])
  const record = writeRecord({
    name: key.keyName,
    type: RECORD_TYPE.tsig,
    class: RECORD_CLASS.any,
    ttl: 0,
    data,
  })
  const bytes = Buffer.concat([message, record])
  bytes.writeUInt16BE(1, 10)
  return { bytes, mac }
}

/**
 * Verifies that a response is signed with `key` and belongs to the request whose MAC is
 * `requestMac` (RFC 8945 §5.4). Returns an error message, or undefined if the signature is valid.
 * Throws a RangeError if the signature is malformed.
 */
export function verifySignature(
  { bytes, records }: DnsResponse,
  key: TsigKey,
  { requestMac, wallClockMs }: { readonly requestMac: Buffer; readonly wallClockMs: number },
): string | undefined {
  const record = records.at(-1)
  const additionalCount = bytes.readUInt16BE(10)
  if (record?.type !== RECORD_TYPE.tsig || additionalCount === 0)
    return "the server's response is not signed"
  const { end } = readName(bytes, record.dataStart)
  const macEnd = end + 10 + bytes.readUInt16BE(end + 8)
  const error = bytes.readUInt16BE(macEnd + 2)
  if (error !== 0)
    return TSIG_ERRORS[error] ?? `the server rejected the TSIG signature with error ${error}`
  const unsignedMessage = Buffer.from(bytes.subarray(0, record.start))
  unsignedMessage.writeUInt16BE(bytes.readUInt16BE(macEnd), 0)
  unsignedMessage.writeUInt16BE(additionalCount - 1, 10)
  const signedParts = [writeUint16s(requestMac.length), requestMac, unsignedMessage]
  const expectedMac = computeMac(key, signedParts, [
    bytes.subarray(end, end + 8),
    bytes.subarray(macEnd + 2),
  ])
  const mac = bytes.subarray(end + 10, macEnd)
  if (mac.length !== expectedMac.length || !timingSafeEqual(mac, expectedMac)) {
    return "the server's response has an invalid signature"
  }
  const skewSeconds = Math.abs(wallClockMs / 1_000 - bytes.readUIntBE(end, 6))
  return skewSeconds > bytes.readUInt16BE(end + 6) ? TSIG_ERRORS[18] : undefined
}

/**
 * Computes the TSIG MAC (RFC 8945 §4.3). It covers the message, the TSIG record's name, class, TTL
 * and algorithm, and `trailingFields`, which holds the timers and the error code.
 */
function computeMac(
  key: TsigKey,
  message: readonly Buffer[],
  trailingFields: readonly Buffer[],
): Buffer {
  const { keyName, keyAlgorithm, keySecret } = key
  const variables = [
    writeName(keyName),
    writeUint16s(RECORD_CLASS.any, 0, 0),
    writeName(keyAlgorithm),
    ...trailingFields,
  ]
  return createHmac(keyAlgorithm.replace('hmac-', ''), Buffer.from(keySecret.reveal(), 'base64'))
    .update(Buffer.concat([...message, ...variables]))
    .digest()
}
