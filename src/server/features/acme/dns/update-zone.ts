import { randomInt } from 'node:crypto'
import { connect } from 'node:net'
import { addAbortSignal } from 'node:stream'
import { assert } from '#std/assert.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import {
  RECORD_CLASS,
  OPCODE,
  readName,
  readResponse,
  RECORD_TYPE,
  writeUint16s,
  writeMessage,
} from './dns-message.ts'
import type { DnsRecord, DnsResponse } from './dns-message.ts'
import { verifySignature, signMessage, type TsigKey } from './tsig.ts'

/** A value to add to or remove from a TXT record set. Other values in the set are left alone. */
export interface TxtChange {
  readonly action: 'present' | 'cleanup'
  /** A fully qualified name, with the trailing dot. */
  readonly name: string
  readonly value: string
}

interface NameServer extends TsigKey {
  readonly server: HostPort | undefined
  /** The zone to update. If empty, the zone is found by querying the server. */
  readonly zone: string
}

interface DnsRequest {
  readonly opcode: number
  readonly name: string
  readonly updates: readonly DnsRecord[]
}

type SendRequest = (request: DnsRequest) => Promise<DnsResponse>

const TTL_SECONDS = 30
const IDLE_TIMEOUT_MS = 10_000
const CNAME_HOPS_MAX = 8
const NXDOMAIN = 3

/** Response code names (RFC 2136 §2.2). */
const RCODE_NAMES: Readonly<Record<number, string>> = {
  1: 'FORMERR',
  2: 'SERVFAIL',
  3: 'NXDOMAIN',
  4: 'NOTIMP',
  5: 'REFUSED',
  9: 'NOTAUTH',
  10: 'NOTZONE',
}

/** Changes a TXT record with a signed dynamic update (RFC 2136). Idempotent. */
export async function updateZone(
  target: NameServer,
  change: TxtChange,
  signal: AbortSignal,
): Promise<void> {
  const { server } = target
  assert(server !== undefined, 'rfc2136.server must be set')
  const sendRequest: SendRequest = (request) => exchange({ ...target, server }, request, signal)
  try {
    const { name, zone } =
      target.zone === ''
        ? await resolveNameAndZone(change.name, sendRequest)
        : { ...change, zone: target.zone }
    const data = Buffer.concat([Buffer.of(change.value.length), Buffer.from(change.value)])
    // RFC 2136: class IN adds a record to an RRset (§2.5.1), and class NONE deletes one (§2.5.4).
    const isAddition = change.action === 'present'
    const classAndTtl = isAddition
      ? { class: RECORD_CLASS.internet, ttl: TTL_SECONDS }
      : { class: RECORD_CLASS.none, ttl: 0 }
    const updates = [{ name, type: RECORD_TYPE.txt, data, ...classAndTtl }]
    const { code } = await sendRequest({ opcode: OPCODE.update, name: zone, updates })
    if (code !== 0)
      throw new Error(`the server responded with ${RCODE_NAMES[code] ?? code} for the zone ${zone}`)
  } catch (cause) {
    const message = `failed to update ${change.name} on the name server ${formatHostPort(server)}`
    throw new Error(message, { cause })
  }
}

/**
 * Follows CNAME records to the final name and finds its zone. A CNAME synthesized from a wildcard
 * is not followed: that CNAME points to the Piko nodes, and a TXT record created at the exact name
 * overrides the wildcard (RFC 4592).
 */
async function resolveNameAndZone(
  startName: string,
  sendRequest: SendRequest,
): Promise<{ name: string; zone: string }> {
  let name = startName
  for (let hops = 0; hops <= CNAME_HOPS_MAX; hops++) {
    const { alias: cnameTarget } = await lookUp(name, sendRequest)
    if (
      cnameTarget === undefined ||
      cnameTarget === (await lookUp(`*.${getParentName(name)}`, sendRequest)).alias
    ) {
      return { name, zone: await findZone(name, sendRequest) }
    }
    name = cnameTarget
  }
  throw new Error('the CNAME chain is too long')
}

/**
 * Finds the zone that contains `name`. The response for a CNAME describes its target's zone, so
 * this walks up to the nearest ancestor that is not a CNAME.
 */
async function findZone(name: string, sendRequest: SendRequest): Promise<string> {
  const { alias: cnameTarget, zone, code } = await lookUp(name, sendRequest)
  if (cnameTarget !== undefined && getParentName(name) !== '')
    return findZone(getParentName(name), sendRequest)
  if (zone !== undefined && (code === 0 || code === NXDOMAIN)) return zone
  throw new Error(
    `the server has no zone for ${name}${code === 0 ? '' : ` (${RCODE_NAMES[code] ?? code})`}`,
  )
}

async function lookUp(
  name: string,
  sendRequest: SendRequest,
): Promise<{ alias: string | undefined; zone: string | undefined; code: number }> {
  const { bytes, code, records } = await sendRequest({ opcode: OPCODE.query, name, updates: [] })
  const cname = records.find((record) => record.type === RECORD_TYPE.cname && record.name === name)
  const zone = records.find(({ type }) => type === RECORD_TYPE.soa)?.name
  return { alias: cname && readName(bytes, cname.dataStart).name, zone, code }
}

function getParentName(name: string): string {
  return name.slice(name.indexOf('.') + 1)
}

async function exchange(
  target: TsigKey & { readonly server: HostPort },
  request: DnsRequest,
  signal: AbortSignal,
): Promise<DnsResponse> {
  const message = writeMessage({ id: randomInt(65_536), ...request })
  const { bytes, mac } = signMessage(message, target, Date.now())
  const receivedBytes = await send(target.server, bytes, signal)
  try {
    const response = readResponse(receivedBytes)
    const signatureError = verifySignature(response, target, {
      requestMac: mac,
      wallClockMs: Date.now(),
    })
    if (signatureError === undefined) return response
    throw new Error(signatureError)
  } catch (error) {
    throw error instanceof RangeError ? new Error("the server's response is malformed") : error
  }
}

/**
 * Sends a length-prefixed message over TCP (RFC 1035 §4.2.2) and returns the response. Unlike UDP,
 * TCP needs no handling of lost or truncated messages.
 */
async function send(server: HostPort, message: Buffer, signal: AbortSignal): Promise<Buffer> {
  const socket = addAbortSignal(signal, connect({ ...server, timeout: IDLE_TIMEOUT_MS }))
  socket.once('timeout', () =>
    socket.destroy(new Error("timed out waiting for the server's response")),
  )
  socket.write(Buffer.concat([writeUint16s(message.length), message]))
  let receivedBytes = Buffer.of()
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    receivedBytes = Buffer.concat([receivedBytes, chunk])
    const end = receivedBytes.length < 2 ? Infinity : 2 + receivedBytes.readUInt16BE(0)
    if (receivedBytes.length >= end) return receivedBytes.subarray(2, end)
  }
  throw new Error('the server closed the connection without a response')
}
