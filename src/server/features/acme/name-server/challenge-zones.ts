// Builds the name server's responses. Sans-I/O: it takes a query and returns a response.

import { BoundedMap } from '#std/bounded-map.ts'
import {
  RECORD_CLASS,
  HEADER_BYTES,
  OPCODE,
  readName,
  readResponse,
  RECORD_TYPE,
} from '../dns/dns-message.ts'
import { writeUint16s, writeName, writeRecord, type DnsRecord } from '../dns/dns-message.ts'

/** The maximum size of a query and of a UDP response. This size is never fragmented over IPv6. */
export const MESSAGE_BYTES_MAX = 1_232
/** The maximum UDP response size for clients without EDNS (RFC 1035 §2.3.4). */
const NON_EDNS_BYTES_MAX = 512
/**
 * The maximum number of resource records in a query: an OPT record, a signature, and the SOA record
 * of an incremental zone transfer (IXFR).
 */
const QUERY_RECORDS_MAX = 3
/**
 * The maximum number of challenges served at once; the oldest are evicted. The limit is ample,
 * because at most eight certificate orders run concurrently.
 */
export const TXT_VALUES_MAX = 64

const CHALLENGE_PREFIX = '_acme-challenge.'
/** The placeholder mailbox in the SOA record. `piko doctor` uses it to recognize a Piko node. */
const SOA_MAILBOX = 'nobody.invalid'
/**
 * The numeric fields of the SOA record: the serial, the timers for secondary servers (unused, as
 * there are none), and the negative caching TTL, which equals TTL_SECONDS.
 */
const SOA_NUMBERS = writeUint16s(0, 1, 0, 3_600, 0, 600, 0, 36_000, 0, 0)
/**
 * A TTL of 0 disables caching in resolvers, including negative caching (RFC 2308 §5). A wildcard
 * and its base domain are validated at the same DNS name within a second, and each validation must
 * see the current TXT value.
 */
const TTL_SECONDS = 0

const FLAG = {
  response: 0x8000,
  opcode: 0x7800,
  authoritative: 0x0400,
  truncated: 0x0200,
  recursionDesired: 0x0100,
} as const
const DNSSEC_OK = 0x8000
const RCODE = {
  ok: 0,
  malformed: 1,
  failure: 2,
  noSuchName: 3,
  notImplemented: 4,
  refused: 5,
  badVersion: 16,
} as const

/**
 * The domains whose `_acme-challenge` names are delegated to the nodes, and the host that their NS
 * records point to.
 */
export interface Delegation {
  /** The delegated domains, in lowercase and without a trailing dot. */
  readonly domains: readonly string[]
  readonly nameServer: string
}

/**
 * How a query arrived. `truncated` means a UDP query that exceeds the rate limit. It gets a
 * truncated response, which makes the client retry over TCP (RFC 1035 §4.1.1).
 */
export type Transport = 'tcp' | 'udp' | 'truncated'

interface Query {
  /**
   * The raw question section, echoed verbatim because resolvers check its letter case. May be
   * empty.
   */
  readonly question: Buffer
  readonly name: string
  readonly options: readonly DnsRecord[]
}

interface QueryResult {
  readonly code: number
  readonly answers?: readonly Buffer[]
  /** The SOA record for the authority section of a negative response (RFC 2308 §3). */
  readonly authority?: Buffer
}

/**
 * The `_acme-challenge.<domain>` zones of the delegated domains. Each zone has only its apex, with
 * an SOA record, an NS record and one TXT record per pending challenge (RFC 8555 §8.4).
 *
 *     zone apex    TXT, SOA, NS     the records; ANY gets the SOA record (RFC 8482 §4.1)
 *                  any other type   no records, plus the SOA record
 *     a name below the apex         NXDOMAIN, plus the SOA record
 *     other names, other classes,   REFUSED
 *     zone transfers
 *
 * The apex exists even without a pending challenge, because a resolver that has seen NXDOMAIN may
 * treat the name as nonexistent for every type (RFC 8020 §2).
 */
export class ChallengeZones {
  /**
   * The zones being served. Undefined until the node has synced the cluster's records; until then,
   * queries get SERVFAIL.
   */
  private zones: { readonly names: ReadonlySet<string>; readonly server: Buffer } | undefined
  private readonly txtValues = new BoundedMap<string, { zone: string; text: string }>(
    TXT_VALUES_MAX,
  )

  setDelegation({ domains, nameServer }: Delegation): void {
    this.zones = { names: new Set(domains.map(toZoneName)), server: writeName(nameServer) }
  }

  /** Adds a TXT record under a caller-chosen key. `text` must not exceed 255 bytes. */
  addTxtRecord(key: string, domain: string, text: string): void {
    this.txtValues.set(key, { zone: toZoneName(domain), text })
  }

  removeTxtRecord(key: string): void {
    this.txtValues.delete(key)
  }

  /**
   * Returns the response to a query. Never throws. Returns undefined if the message is not a query,
   * so that two servers cannot answer each other in a loop.
   */
  respond(bytes: Buffer, transport: Transport): Buffer | undefined {
    if (bytes.length < HEADER_BYTES || (bytes.readUInt16BE(2) & FLAG.response) !== 0) {
      return undefined
    }
    const query = readQuery(bytes)
    const hasQueryOpcode = (bytes.readUInt16BE(2) & FLAG.opcode) >> 11 === OPCODE.query
    const result = hasQueryOpcode ? this.resolve(query) : { code: RCODE.notImplemented }
    return writeResponse(bytes, query, result, transport)
  }

  private resolve({ question, name, options }: Query): QueryResult {
    const [optRecord] = options
    // Validate the EDNS OPT record (RFC 6891 §6.1.1 to §6.1.3). Unknown options and flags are
    // ignored.
    if (options.length > 1 || (optRecord && optRecord.name !== '.'))
      return { code: RCODE.malformed }
    if (optRecord && ((optRecord.ttl >>> 16) & 0xff) !== 0) return { code: RCODE.badVersion }
    if (question.length === 0 || (optRecord && !hasWellFormedOptions(optRecord.data))) {
      return { code: RCODE.malformed }
    }
    if (this.zones === undefined) return { code: RCODE.failure }
    const type = question.readUInt16BE(question.length - 4)
    const isInternetClass = question.readUInt16BE(question.length - 2) === RECORD_CLASS.internet
    // Delegated domains contain no `_`, so only the last `_acme-challenge` label can start a zone.
    const zone = name.slice(name.lastIndexOf(`.${CHALLENGE_PREFIX}`) + 1)
    const isZoneTransfer = type === RECORD_TYPE.axfr || type === RECORD_TYPE.ixfr
    if (!this.zones.names.has(zone) || !isInternetClass || isZoneTransfer)
      return { code: RCODE.refused }

    // Find the zone name within the question name, for use as a compression pointer. The zone
    // name's wire format is one byte longer than its string form.
    const ownerOffset = HEADER_BYTES + question.length - 4 - (zone.length + 1)
    const buildRecord = (kind: number, ...data: readonly Buffer[]): Buffer => {
      const recordFields = { type: kind, class: RECORD_CLASS.internet, ttl: TTL_SECONDS }
      return writeRecord({ name: ownerOffset, ...recordFields, data: Buffer.concat(data) })
    }
    const soa = buildRecord(RECORD_TYPE.soa, this.zones.server, writeName(SOA_MAILBOX), SOA_NUMBERS)
    if (name !== zone) return { code: RCODE.noSuchName, authority: soa }
    if (type === RECORD_TYPE.soa || type === RECORD_TYPE.any)
      return { code: RCODE.ok, answers: [soa] }
    if (type === RECORD_TYPE.ns)
      return { code: RCODE.ok, answers: [buildRecord(type, this.zones.server)] }
    const txtValues = type === RECORD_TYPE.txt ? this.getTxtValues(zone) : []
    const answers = txtValues.map((text) =>
      buildRecord(type, Buffer.of(text.length), Buffer.from(text)),
    )
    return answers.length > 0 ? { code: RCODE.ok, answers } : { code: RCODE.ok, authority: soa }
  }

  private getTxtValues(zone: string): string[] {
    return [...this.txtValues.values()]
      .filter((value) => value.zone === zone)
      .map(({ text }) => text)
  }
}

function toZoneName(domain: string): string {
  return `${CHALLENGE_PREFIX}${domain}.`
}

/**
 * Whether an OPT record's data is a well-formed sequence of code, length and value (RFC 6891
 * §6.1.2, §7).
 */
function hasWellFormedOptions(data: Buffer): boolean {
  let offset = 0
  while (offset + 4 <= data.length) offset += 4 + data.readUInt16BE(offset + 2)
  return offset === data.length
}

const MALFORMED_QUERY: Query = { question: Buffer.of(), name: '', options: [] }

/** Parses a query. The section counts are checked first, to bound the parsing work. */
function readQuery(bytes: Buffer): Query {
  const [questionCount, additionalCount] = [bytes.readUInt16BE(4), bytes.readUInt16BE(10)]
  const count = bytes.readUInt16BE(6) + bytes.readUInt16BE(8) + additionalCount
  if (bytes.length > MESSAGE_BYTES_MAX || questionCount > 1 || count > QUERY_RECORDS_MAX) {
    return MALFORMED_QUERY
  }
  try {
    const { records } = readResponse(bytes)
    const options = records
      .slice(count - additionalCount)
      .filter(({ type }) => type === RECORD_TYPE.opt)
    if (questionCount === 0) return { ...MALFORMED_QUERY, options }
    const { name, end, isCompressed } = readName(bytes, HEADER_BYTES)
    // The question holds the first name in the message, so a compression pointer in it is invalid
    // (RFC 1035 §4.1.4).
    if (isCompressed) return MALFORMED_QUERY
    return { question: bytes.subarray(HEADER_BYTES, end + 4), name, options }
  } catch {
    return MALFORMED_QUERY
  }
}

/**
 * Serializes a response. A truncated response has only the header, the question and the OPT record
 * (RFC 6891 §7). It is therefore never larger than the query, and useless for amplification attacks
 * with a spoofed source address.
 */
function writeResponse(
  bytes: Buffer,
  query: Query,
  result: QueryResult,
  transport: Transport,
): Buffer {
  const { question, options } = query
  const [optRecord] = options
  const { code, answers = [], authority } = result
  const records = authority === undefined ? answers : [authority]
  const additionalRecords = optRecord === undefined ? [] : [writeOptRecord(optRecord, code)]
  const flags =
    (bytes.readUInt16BE(2) & (FLAG.opcode | FLAG.recursionDesired)) |
    FLAG.response |
    (records.length > 0 ? FLAG.authoritative : 0) |
    (code & 0x0f)
  const buildMessage = (
    extraFlags: number,
    counts: readonly number[],
    body: readonly Buffer[],
  ): Buffer => {
    const sectionCounts = [Math.sign(question.length), ...counts, additionalRecords.length]
    const header = writeUint16s(bytes.readUInt16BE(0), flags | extraFlags, ...sectionCounts)
    return Buffer.concat([header, question, ...body, ...additionalRecords])
  }
  const fullResponse = buildMessage(0, [answers.length, records.length - answers.length], records)
  // RFC 6891 §6.2.3: the OPT class field is the client's UDP size limit. Values below 512 count as
  // 512.
  const bytesMax = Math.min(MESSAGE_BYTES_MAX, Math.max(NON_EDNS_BYTES_MAX, optRecord?.class ?? 0))
  const fitsInMessage =
    transport === 'tcp' ||
    records.length === 0 ||
    (transport === 'udp' && fullResponse.length <= bytesMax)
  return fitsInMessage ? fullResponse : buildMessage(FLAG.truncated, [0, 0], [])
}

/**
 * Builds the response's OPT record: EDNS version 0, the upper bits of the response code, and the
 * query's DO bit (RFC 3225 §3).
 */
function writeOptRecord(queryOpt: DnsRecord, code: number): Buffer {
  const ttl = ((code >> 4) << 24) | (queryOpt.ttl & DNSSEC_OK)
  const recordFields = { type: RECORD_TYPE.opt, class: MESSAGE_BYTES_MAX, ttl }
  return writeRecord({ name: '.', ...recordFields, data: Buffer.of() })
}
