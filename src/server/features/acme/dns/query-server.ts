import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { isIPv6 } from 'node:net'
import type { HostPort } from '#std/host-port.ts'
import {
  readName,
  readResponse,
  RECORD_CLASS,
  RECORD_TYPE,
  writeName,
  writeUint16s,
  type DnsResponse,
} from './dns-message.ts'

const TIMEOUT_MS = 2_000
const RECURSION_DESIRED = 0x0100
/** The response codes that say whether a record exists: NOERROR and NXDOMAIN. */
const CONCLUSIVE_CODES: ReadonlySet<number> = new Set([0, 3])

export type QueryType = 'a' | 'aaaa' | 'ns'

export interface DnsAnswer {
  readonly type: QueryType | 'cname'
  /** An IP address, or a host name without the trailing dot. */
  readonly value: string
}

/**
 * Sends one UDP query for an absolute name. Rejects if the server fails or does not respond. Unlike
 * `node:dns`, it also returns the NS records of a referral, and a CNAME whose target is missing.
 */
export async function queryServer(
  server: HostPort,
  name: string,
  type: QueryType,
): Promise<DnsAnswer[]> {
  const id = randomInt(0x1_0000)
  const header = writeUint16s(id, RECURSION_DESIRED, 1, 0, 0, 0)
  const question = [writeName(name), writeUint16s(RECORD_TYPE[type], RECORD_CLASS.internet)]
  const socket = createSocket(isIPv6(server.host) ? 'udp6' : 'udp4').unref()
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  try {
    socket.on('error', () => {}).connect(server.port, server.host)
    await once(socket, 'connect', { signal })
    socket.send([header, ...question])
    const [bytes] = (await once(socket, 'message', { signal })) as [Buffer]
    const response = readResponse(bytes)
    if (bytes.readUInt16BE(0) !== id || !CONCLUSIVE_CODES.has(response.code))
      throw new Error(`the DNS query for ${name} failed`)
    return type === 'ns' ? readNameServers(response, name) : readAddresses(response)
  } finally {
    socket.close()
  }
}

/** Reads all sections, since a referral has its NS records under authority (RFC 1034 §4.3.2). */
function readNameServers({ bytes, records }: DnsResponse, zone: string): DnsAnswer[] {
  return records
    .filter(({ name, type }) => type === RECORD_TYPE.ns && name === `${zone}.`)
    .map(({ dataStart }) => ({ type: 'ns', value: readName(bytes, dataStart).name.slice(0, -1) }))
}

function readAddresses({ bytes, records }: DnsResponse): DnsAnswer[] {
  const answerSection = records.slice(0, bytes.readUInt16BE(6))
  return answerSection.flatMap(({ type, data, dataStart }): DnsAnswer[] => {
    if (type === RECORD_TYPE.cname)
      return [{ type: 'cname', value: readName(bytes, dataStart).name.slice(0, -1) }]
    if (type === RECORD_TYPE.a && data.length === 4) return [{ type: 'a', value: data.join('.') }]
    if (type !== RECORD_TYPE.aaaa || data.length !== 16) return []
    return [{ type: 'aaaa', value: data.toString('hex').replaceAll(/.{4}(?!$)/g, '$&:') }]
  })
}
