// The limits of the name server. No network and no clock: bytes and `nowMs` go in, bytes come out.

import { WindowCounter } from '../../../../std/window-counter.ts'
import { words } from '../dns/dns-message.ts'
import { MESSAGE_BYTES_MAX, type ChallengeZones } from './challenge-zones.ts'

/** Whole answers over UDP in a second. A validation takes a few dozen queries. */
export const ANSWERS_PER_SECOND = 200
/** Queries that are read in a second, over UDP and again over TCP. */
export const QUERIES_PER_SECOND = 5_000
/** The queries of one connection. It bounds the responses that wait for a client (RFC 7766 §10). */
export const CONNECTION_QUERIES_MAX = 32

/** No datagram can go to port 0. The services at the others answer anything, so a loop begins. */
const UNANSWERED_PORTS: ReadonlySet<number> = new Set([0, 7, 13, 17, 19, 37])

/** What to write to a connection, and whether to close it then. */
export interface StreamReply {
  readonly bytes: Buffer
  readonly isLast: boolean
}

/**
 * Takes queries from datagrams and streams to the zones, within the limits. The rates are those of
 * all senders together, because the sender of a datagram can be forged. UDP and TCP count apart,
 * so a resolver that a flood has sent to TCP is answered there.
 */
export class QueryLimits {
  private readonly zones: Pick<ChallengeZones, 'respond'>
  private readonly exceeded: (address: string) => void
  private readonly datagrams = new WindowCounter()
  private readonly streamed = new WindowCounter()

  /** `exceeded` hears of each query beyond a rate. */
  constructor(zones: QueryLimits['zones'], exceeded: QueryLimits['exceeded']) {
    this.zones = zones
    this.exceeded = exceeded
  }

  /** The response to a datagram, if it gets one. */
  datagram(
    bytes: Buffer,
    from: { readonly address: string; readonly port: number },
    nowMs: number,
  ): Buffer | undefined {
    const count = this.datagrams.add(nowMs)
    if (count > ANSWERS_PER_SECOND) this.exceeded(from.address)
    if (count > QUERIES_PER_SECOND || UNANSWERED_PORTS.has(from.port)) return undefined
    return this.zones.respond(bytes, count > ANSWERS_PER_SECOND ? 'truncated' : 'udp')
  }

  /**
   * Returns the reader of a new connection, where each message follows its length (RFC 1035
   * §4.2.2). It takes pieces of any size, and must not be called after its last reply.
   */
  stream(address: string): (piece: Buffer, nowMs: number) => StreamReply {
    let held = Buffer.of()
    let queries = 0
    return (piece, nowMs) => {
      const written: Buffer[] = []
      const reply = (isLast: boolean) => ({ bytes: Buffer.concat(written), isLast })
      for (held = Buffer.concat([held, piece]); held.length >= 2;) {
        const end = 2 + held.readUInt16BE(0)
        if (end > 2 + MESSAGE_BYTES_MAX) return reply(true)
        if (held.length < end) break
        const isAdmitted = this.streamed.add(nowMs) <= QUERIES_PER_SECOND
        if (!isAdmitted) this.exceeded(address)
        const response = isAdmitted ? this.zones.respond(held.subarray(2, end), 'tcp') : undefined
        if (response === undefined) return reply(true)
        written.push(words(response.length), response)
        if (++queries === CONNECTION_QUERIES_MAX) return reply(true)
        held = held.subarray(end)
      }
      return reply(false)
    }
  }
}
