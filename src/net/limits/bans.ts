import type { Socket } from 'node:net'
import { BoundedMap } from '../../std/bounded-map.ts'
import type { NetworkSet } from './network-set.ts'
import { Tarpit } from './tarpit.ts'
import { WindowCounter } from '../../std/window-counter.ts'

/** Malformed heads allowed per IP per second. The limit is lower for a recently banned IP. */
const BROKEN_HEADS_MAX = 20
const BROKEN_HEADS_MAX_ON_RECORD = 5

/**
 * Invalid tokens allowed per IP per second. This limit is higher, because a client whose token was
 * invalidated by a key rotation keeps retrying for a while. Expired tokens are not counted.
 */
const BAD_TOKENS_MAX = 100
const BAD_TOKENS_MAX_ON_RECORD = 25

export interface BansOptions {
  /** The duration of a first ban; 0 disables bans. */
  readonly banMs: number
  /** Addresses that are never banned. */
  readonly exempt: NetworkSet
  /** Maximum number of connections kept in the tarpit. Additional ones are closed. */
  readonly heldMax: number
  /** Called for each new ban. */
  readonly banned?: ((address: string) => void) | undefined
}

/**
 * Temporarily bans IPs that flood a port. Their new connections are tarpitted: held open but never
 * answered.
 */
export class Bans {
  private readonly options: BansOptions
  private banMs: number
  private readonly banList: BanList
  private readonly brokenHeads = new Strikes()
  private readonly badTokens = new Strikes()
  private readonly tarpit: Tarpit

  constructor(options: BansOptions) {
    this.options = options
    this.banMs = options.banMs
    this.banList = new BanList(options.banMs)
    this.tarpit = new Tarpit(options.heldMax)
  }

  /** Applies new limits. Existing bans keep their duration. */
  configure({ banMs, heldMax }: Pick<BansOptions, 'banMs' | 'heldMax'>): void {
    this.banMs = banMs
    this.banList.firstMs = banMs
    this.tarpit.heldMax = heldMax
  }

  /** Bans an IP. Its new connections are tarpitted; existing ones are unaffected. */
  ban(address: string): void {
    if (this.canBan(address)) this.add(address, performance.now())
  }

  /** Applies a ban issued by another process, without calling `onBan`. */
  adopt(address: string): void {
    if (this.canBan(address)) this.banList.ban(address, performance.now())
  }

  /** Returns the time remaining on the IP's ban, or 0 if it is not banned. */
  leftMs(address: string): number {
    return this.banList.leftMs(address, performance.now())
  }

  /**
   * Records an oversized or malformed head. Returns true if the IP is over the limit and now
   * banned.
   */
  sentBrokenHead(address: string): boolean {
    return this.strike(address, this.brokenHeads, [BROKEN_HEADS_MAX, BROKEN_HEADS_MAX_ON_RECORD])
  }

  /**
   * Records a token that is malformed or signed with an unknown key. Returns true if the IP is now
   * banned.
   */
  sentBadToken(address: string): boolean {
    return this.strike(address, this.badTokens, [BAD_TOKENS_MAX, BAD_TOKENS_MAX_ON_RECORD])
  }

  /** If the IP is banned, tarpits the connection until the ban expires and returns true. */
  holds(socket: Socket, address: string): boolean {
    const leftMs = this.leftMs(address)
    if (leftMs === 0) return false
    this.tarpit.hold(socket, leftMs)
    return true
  }

  /** Returns the currently banned IPs and their remaining time. */
  list(): readonly BannedAddress[] {
    return this.banList.all(performance.now())
  }

  /** Lifts a ban, and returns whether there was one. Tarpitted connections are not released. */
  lift(address: string): boolean {
    return this.banList.lift(address, performance.now())
  }

  /** Closes all tarpitted connections. */
  close(): void {
    this.tarpit.empty()
  }

  private strike(
    address: string,
    strikes: Strikes,
    [max, maxOnRecord]: readonly [number, number],
  ): boolean {
    if (!this.canBan(address)) return false
    const nowMs = performance.now()
    const isOnRecord = this.banList.isOnRecord(address, nowMs)
    if (strikes.note(address, nowMs) <= (isOnRecord ? maxOnRecord : max)) return false
    this.add(address, nowMs)
    return true
  }

  private add(address: string, nowMs: number): void {
    const isNew = this.banList.leftMs(address, nowMs) === 0
    this.banList.ban(address, nowMs)
    if (isNew) this.options.banned?.(address)
  }

  private canBan(address: string): boolean {
    return this.banMs > 0 && address !== '' && !this.options.exempt.includes(address)
  }
}

/** Maximum number of tracked IPs. Above it, the oldest ban is evicted. */
const REMEMBERED_MAX = 10_000

/** The longest ban, as a multiple of the first one. */
const LENGTH_FACTOR_MAX = 8

export interface BannedAddress {
  readonly address: string
  /** The time until the ban expires. */
  readonly leftMs: number
}

interface Ban {
  readonly untilMs: number
  readonly lengthMs: number
}

/**
 * Tracks current and recently expired bans. After a ban expires, the IP is on probation for the
 * same duration again. A new ban during probation lasts twice as long.
 */
export class BanList {
  /** The duration of a first ban. */
  firstMs: number
  /** Keyed by IP, oldest ban first. */
  private readonly bans = new BoundedMap<string, Ban>(REMEMBERED_MAX)

  constructor(firstMs: number) {
    this.firstMs = firstMs
  }

  /**
   * Bans an IP. Does nothing if it is already banned, so that in-flight requests do not extend the
   * ban.
   */
  ban(address: string, nowMs: number): void {
    if (this.leftMs(address, nowMs) > 0) return
    const last = this.onRecord(address, nowMs)
    const lengthMs =
      last === undefined
        ? this.firstMs
        : Math.min(2 * last.lengthMs, LENGTH_FACTOR_MAX * this.firstMs)
    this.bans.delete(address)
    this.bans.set(address, { untilMs: nowMs + lengthMs, lengthMs })
  }

  /** Returns the time remaining on the IP's ban, or 0 if it is not banned. */
  leftMs(address: string, nowMs: number): number {
    const { untilMs } = this.onRecord(address, nowMs) ?? { untilMs: 0 }
    return Math.max(untilMs - nowMs, 0)
  }

  all(nowMs: number): BannedAddress[] {
    return Array.from(this.bans, ([address, { untilMs }]) => ({
      address,
      leftMs: untilMs - nowMs,
    })).filter(({ leftMs }) => leftMs > 0)
  }

  lift(address: string, nowMs: number): boolean {
    const wasBanned = this.leftMs(address, nowMs) > 0
    this.bans.delete(address)
    return wasBanned
  }

  isOnRecord(address: string, nowMs: number): boolean {
    return this.onRecord(address, nowMs) !== undefined
  }

  private onRecord(address: string, nowMs: number): Ban | undefined {
    const ban = this.bans.get(address)
    if (ban === undefined || nowMs < ban.untilMs + ban.lengthMs) return ban
    this.bans.delete(address)
    return undefined
  }
}

/** Counts violations per IP in fixed one-second windows. */
export class Strikes {
  private readonly counts = new Map<string, number>()
  private readonly all = new WindowCounter()

  /** Records a violation and returns the IP's count in the current window. */
  note(address: string, nowMs: number): number {
    if (this.all.add(nowMs) === 1) this.counts.clear()
    const count = (this.counts.get(address) ?? 0) + 1
    this.counts.set(address, count)
    return count
  }
}
