// Rate limits for the name server. Sans-I/O: it takes bytes and `nowMs`, and returns bytes.

import { WindowCounter } from '#std/window-counter.ts'
import { writeUint16s } from '../dns/dns-message.ts'
import { MESSAGE_BYTES_MAX, type ChallengeZones } from './challenge-zones.ts'

/**
 * The rate limit for full (untruncated) UDP responses. One validation takes a few dozen queries.
 */
export const ANSWERS_PER_SECOND = 200
/** The rate limit for processing queries. Applies to UDP and TCP separately. */
export const QUERIES_PER_SECOND = 5_000
/**
 * The maximum number of queries per connection. Bounds the responses buffered for a client (RFC
 * 7766 §10).
 */
export const CONNECTION_QUERIES_MAX = 32

/**
 * UDP source ports that get no response. Port 0 is not a valid destination. The rest belong to
 * services such as echo and chargen, which reply to any packet and would cause a packet loop.
 */
const IGNORED_SOURCE_PORTS: ReadonlySet<number> = new Set([0, 7, 13, 17, 19, 37])

/** The bytes to write to a TCP connection, and whether to close it afterwards. */
export interface StreamReply {
  readonly bytes: Buffer
  readonly isLast: boolean
}

/**
 * Rate-limits UDP and TCP queries before passing them to the zones. The limits are global rather
 * than per client, because UDP source addresses can be spoofed. UDP and TCP are counted separately,
 * so a resolver that falls back to TCP during a UDP flood still gets an answer.
 */
export class QueryLimits {
  private readonly zones: Pick<ChallengeZones, 'respond'>
  private readonly onLimitExceeded: (address: string) => void
  private readonly udpCounter = new WindowCounter()
  private readonly tcpCounter = new WindowCounter()

  /** `onLimitExceeded` is called for each query over a rate limit. */
  constructor(zones: QueryLimits['zones'], onLimitExceeded: QueryLimits['onLimitExceeded']) {
    this.zones = zones
    this.onLimitExceeded = onLimitExceeded
  }

  /** Returns the response to a UDP query, or undefined if the query is dropped. */
  handleDatagram(
    bytes: Buffer,
    remoteInfo: { readonly address: string; readonly port: number },
    nowMs: number,
  ): Buffer | undefined {
    const count = this.udpCounter.add(nowMs)
    if (count > ANSWERS_PER_SECOND) this.onLimitExceeded(remoteInfo.address)
    if (count > QUERIES_PER_SECOND || IGNORED_SOURCE_PORTS.has(remoteInfo.port)) return undefined
    return this.zones.respond(bytes, count > ANSWERS_PER_SECOND ? 'truncated' : 'udp')
  }

  /**
   * Returns a reader for the length-prefixed messages of a new TCP connection (RFC 1035 §4.2.2).
   * The reader accepts chunks of any size, and must not be called again after it returns `isLast`.
   */
  createStreamReader(address: string): (chunk: Buffer, nowMs: number) => StreamReply {
    let bufferedBytes = Buffer.of()
    let queryCount = 0
    return (chunk, nowMs) => {
      const output: Buffer[] = []
      const buildReply = (isLast: boolean) => ({ bytes: Buffer.concat(output), isLast })
      for (bufferedBytes = Buffer.concat([bufferedBytes, chunk]); bufferedBytes.length >= 2;) {
        const end = 2 + bufferedBytes.readUInt16BE(0)
        if (end > 2 + MESSAGE_BYTES_MAX) return buildReply(true)
        if (bufferedBytes.length < end) break
        const isWithinRateLimit = this.tcpCounter.add(nowMs) <= QUERIES_PER_SECOND
        if (!isWithinRateLimit) this.onLimitExceeded(address)
        const response = isWithinRateLimit
          ? this.zones.respond(bufferedBytes.subarray(2, end), 'tcp')
          : undefined
        if (response === undefined) return buildReply(true)
        output.push(writeUint16s(response.length), response)
        if (++queryCount === CONNECTION_QUERIES_MAX) return buildReply(true)
        bufferedBytes = bufferedBytes.subarray(end)
      }
      return buildReply(false)
    }
  }
}
