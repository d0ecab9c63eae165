import { requestHeadBytes } from '../../http/fields.ts'
import { type BufferBudget, CENSUS_MS } from '../../mux/buffer-budget.ts'
import { type LocalReply, requestError } from '../../net/http/local-reply.ts'
import { SYSTEM_TIMERS } from '../../net/loop/timers.ts'
import { clientNetwork } from '../../std/client-network.ts'
import { bucketDebtMs, chargeBucket } from '../../std/token-bucket.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { ExceededLimits } from '../limits/exceeded-limits.ts'
import type { Decision } from '../access/access-control.ts'

/** As many as the default number of connections per address can carry over HTTP/1.1. */
export const REQUESTS_MIN = 4_096

/** The work of a head is counted in bytes. So much of it is ordinary, and never waits. */
const ORDINARY_HEAD_BYTES = 8 * 1024

/** A field or a member of a list becomes a string, which costs as much as so many bytes. */
const MEMBER_BYTES = 32

/** Heads below this size are not searched for members. */
const SEARCHED_BYTES_MIN = 2 * 1024

/** The work beyond ordinary heads that a client gets done: 2 MiB a second, and 1 MiB at once. */
const COSTLY_BYTES_PER_MS = (2 * 1024 * 1024) / 1_000
const BURST_MS = 500

/** A request that would have to wait for longer is refused after this time. */
export const HEAD_WAIT_MS_MAX = 2_000
export const MEMORY_WAIT_MS_MAX = 10_000

const RETRY = { 'Retry-After': '1' } as const
const TOO_MANY = { ...requestError(429, 'too many requests from this address'), fields: RETRY }
const TOO_COSTLY = { ...requestError(429, 'too many large heads from this address'), fields: RETRY }
const TOO_FULL = { ...requestError(503, 'too many buffered bytes'), fields: RETRY }

export interface ClientLimitsOptions {
  readonly budget: Pick<BufferBudget, 'isCrowding'>
  readonly exceeded: Pick<ExceededLimits, 'note'>
  /** It takes microseconds, so it is asked only about a client that has reached a limit. */
  readonly isExempt: (address: string) => boolean
  /** `proxy.limits.max_connections_per_address`; 0 is no limit. */
  readonly connectionsMax: () => number
}

type Deciding = Decision | Promise<Decision>

/**
 * Limits what one client takes of things that all clients share, over all its connections: the
 * streams of tunnels, the work that its heads cause on every hop, and the node's buffers.
 *
 *     request ─▶ too many in flight? ─▶ costly head? ─▶ too many unread bytes? ─▶ decide
 *                429                    waits, or 429   waits, or 503
 *
 * The client is the one that trusted proxies name. Only its request waits, never the connection,
 * which a proxy shares with other clients.
 */
export class ClientLimits {
  private readonly options: ClientLimitsOptions
  /** By client: the requests that wait here or are in flight. */
  private readonly counts = new Map<string, number>()
  /** Each client's token bucket for costly heads, least recently used first. */
  private readonly buckets = new Map<string, number>()

  constructor(options: ClientLimitsOptions) {
    this.options = options
  }

  /** Calls `decide` when the request may go on. It counts until the decision is released. */
  admit(address: string, request: EdgeRequest, decide: () => Deciding): Deciding {
    const { isExempt, connectionsMax, budget, exceeded } = this.options
    const client = clientNetwork(address)
    const count = this.counts.get(client) ?? 0
    if (count >= Math.max(REQUESTS_MIN, connectionsMax() || Infinity) && !isExempt(address)) {
      exceeded.note('requests_per_address', address)
      return { request, reply: TOO_MANY }
    }
    const costlyBytes = headWork(request) - ORDINARY_HEAD_BYTES
    const waitMs = costlyBytes <= 0 || isExempt(address) ? 0 : this.charge(client, costlyBytes)
    if (waitMs > 0) exceeded.note('costly_heads', address)
    this.counts.set(client, count + 1)
    const deciding =
      waitMs > 0 || (budget.isCrowding(address) && !isExempt(address))
        ? this.waited(address, waitMs).then(async (reply) =>
            reply === undefined ? decide() : { request, reply },
          )
        : decide()
    if (deciding instanceof Promise) return deciding.then((made) => this.counted(client, made))
    return this.counted(client, deciding)
  }

  /** Returns how long the head has to wait. One that will be refused is not charged. */
  private charge(client: string, costlyBytes: number): number {
    const { buckets } = this
    const nowMs = performance.now()
    for (const [oldest, fullAtMs] of buckets) {
      if (fullAtMs > nowMs) break
      buckets.delete(oldest)
    }
    const bucket = buckets.get(client)
    const waitMs = bucketDebtMs(bucket, nowMs) - BURST_MS
    if (waitMs > HEAD_WAIT_MS_MAX) return waitMs
    buckets.delete(client)
    buckets.set(client, chargeBucket(bucket, costlyBytes / COSTLY_BYTES_PER_MS, nowMs))
    return waitMs
  }

  private async waited(address: string, waitMs: number): Promise<LocalReply | undefined> {
    const { budget, exceeded } = this.options
    // A refusal waits too. Else the client would send its next costly head at once.
    if (waitMs > 0) await SYSTEM_TIMERS.wait(Math.min(waitMs, HEAD_WAIT_MS_MAX))
    if (waitMs > HEAD_WAIT_MS_MAX) return TOO_COSTLY
    if (budget.isCrowding(address)) exceeded.note('limits.max_buffered_bytes', address)
    for (let ms = 0; budget.isCrowding(address); ms += CENSUS_MS) {
      if (ms >= MEMORY_WAIT_MS_MAX) return TOO_FULL
      await SYSTEM_TIMERS.wait(CENSUS_MS)
    }
    return undefined
  }

  private counted(client: string, decision: Decision): Decision {
    if (decision.reply !== undefined) {
      this.uncount(client)
      return decision
    }
    let isReleased = false
    const release = (): void => {
      if (!isReleased) this.uncount(client)
      isReleased = true
      decision.release()
    }
    return { ...decision, release }
  }

  private uncount(client: string): void {
    const count = (this.counts.get(client) ?? 0) - 1
    if (count > 0) this.counts.set(client, count)
    else this.counts.delete(client)
  }
}

/** The decoded bytes of a head, and more for each part of it that some hop may split off. */
function headWork({ method, target, fields }: EdgeRequest): number {
  const bytes = requestHeadBytes(method, target, fields)
  if (bytes < SEARCHED_BYTES_MIN) return bytes
  let members = countOf('/', target) + countOf('&', target)
  for (let i = 1; i < fields.length; i += 2) {
    members += 1 + countOf(',', fields[i] as string) + countOf(';', fields[i] as string)
  }
  return bytes + MEMBER_BYTES * members
}

function countOf(character: string, text: string): number {
  const code = character.charCodeAt(0)
  let count = 0
  for (let at = text.indexOf(character); at !== -1 && at < text.length; at++) {
    if (text.charCodeAt(at) === code) count += 1
  }
  return count
}
