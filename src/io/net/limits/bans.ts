import type { Socket } from 'node:net'
import { BoundedMap } from '#std/bounded-map.ts'
import type { CidrSet } from './cidr-set.ts'
import { Tarpit } from './tarpit.ts'
import { WindowCounter } from '#std/window-counter.ts'

/** Maximum malformed requests per IP per second. A lower limit applies to recently banned IPs. */
const MALFORMED_HEADS_MAX = 20
const MALFORMED_HEADS_MAX_ON_PROBATION = 5

/**
 * Invalid tokens allowed per IP per second. This limit is higher, because a client whose token was
 * invalidated by a key rotation keeps retrying for a while. Expired tokens are not counted.
 */
const BAD_TOKENS_MAX = 100
const BAD_TOKENS_MAX_ON_PROBATION = 25

export interface BanManagerOptions {
  /** The duration of a first ban; 0 disables bans. */
  readonly banDurationMs: number
  /** Addresses that are never banned. */
  readonly exemptCidrs: CidrSet
  /** Maximum number of connections kept in the tarpit. Additional ones are closed. */
  readonly tarpitConnectionsMax: number
  /** Called for each new ban. */
  readonly onBan?: ((address: string) => void) | undefined
}

/**
 * Temporarily bans IPs that flood a port. Their new connections are tarpitted: held open but never
 * answered.
 */
export class BanManager {
  private readonly options: BanManagerOptions
  private banDurationMs: number
  private readonly banList: BanList
  private readonly malformedHeads = new StrikeCounter()
  private readonly badTokens = new StrikeCounter()
  private readonly tarpit: Tarpit

  constructor(options: BanManagerOptions) {
    this.options = options
    this.banDurationMs = options.banDurationMs
    this.banList = new BanList(options.banDurationMs)
    this.tarpit = new Tarpit(options.tarpitConnectionsMax)
  }

  /** Applies new limits. Existing bans keep their duration. */
  configure({
    banDurationMs,
    tarpitConnectionsMax,
  }: Pick<BanManagerOptions, 'banDurationMs' | 'tarpitConnectionsMax'>): void {
    this.banDurationMs = banDurationMs
    this.banList.firstBanDurationMs = banDurationMs
    this.tarpit.socketsMax = tarpitConnectionsMax
  }

  /** Bans an IP. Its new connections are tarpitted; existing ones are unaffected. */
  ban(address: string): void {
    if (this.canBan(address)) this.add(address, performance.now())
  }

  /** Applies a ban issued by another process, without calling `onBan`. */
  applyRemoteBan(address: string): void {
    if (this.canBan(address)) this.banList.ban(address, performance.now())
  }

  /** Returns the time remaining on the IP's ban, or 0 if it is not banned. */
  remainingMs(address: string): number {
    return this.banList.remainingMs(address, performance.now())
  }

  /**
   * Records a request with oversized or malformed headers. Returns true if the IP exceeded the
   * limit and is now banned.
   */
  recordMalformedHead(address: string): boolean {
    return this.addStrike(address, this.malformedHeads, [
      MALFORMED_HEADS_MAX,
      MALFORMED_HEADS_MAX_ON_PROBATION,
    ])
  }

  /**
   * Records a token that is malformed or signed with an unknown key. Returns true if the IP is now
   * banned.
   */
  recordBadToken(address: string): boolean {
    return this.addStrike(address, this.badTokens, [BAD_TOKENS_MAX, BAD_TOKENS_MAX_ON_PROBATION])
  }

  /** If the IP is banned, tarpits the connection until the ban expires and returns true. */
  tarpitIfBanned(socket: Socket, address: string): boolean {
    const remainingMs = this.remainingMs(address)
    if (remainingMs === 0) return false
    this.tarpit.hold(socket, remainingMs)
    return true
  }

  /** Returns the currently banned IPs and their remaining time. */
  listBans(): readonly BannedAddress[] {
    return this.banList.listActive(performance.now())
  }

  /** Lifts a ban, and returns whether there was one. Tarpitted connections are not released. */
  unban(address: string): boolean {
    return this.banList.unban(address, performance.now())
  }

  /** Closes all tarpitted connections. */
  close(): void {
    this.tarpit.closeAll()
  }

  private addStrike(
    address: string,
    strikes: StrikeCounter,
    [max, maxOnProbation]: readonly [number, number],
  ): boolean {
    if (!this.canBan(address)) return false
    const nowMs = performance.now()
    const isOnProbation = this.banList.isOnProbation(address, nowMs)
    if (strikes.record(address, nowMs) <= (isOnProbation ? maxOnProbation : max)) return false
    this.add(address, nowMs)
    return true
  }

  private add(address: string, nowMs: number): void {
    const isNewBan = this.banList.remainingMs(address, nowMs) === 0
    this.banList.ban(address, nowMs)
    if (isNewBan) this.options.onBan?.(address)
  }

  private canBan(address: string): boolean {
    return this.banDurationMs > 0 && address !== '' && !this.options.exemptCidrs.includes(address)
  }
}

/** Maximum number of tracked IPs. Above it, the oldest ban is evicted. */
const TRACKED_IPS_MAX = 10_000

/** The longest ban, as a multiple of the first one. */
const BAN_DURATION_FACTOR_MAX = 8

export interface BannedAddress {
  readonly address: string
  /** The time until the ban expires. */
  readonly leftMs: number
}

interface Ban {
  readonly expiresAtMs: number
  readonly durationMs: number
}

/**
 * Tracks current and recently expired bans. After a ban expires, the IP is on probation for the
 * same duration again. A new ban during probation lasts twice as long.
 */
export class BanList {
  /** The duration of a first ban. */
  firstBanDurationMs: number
  /** Keyed by IP, oldest ban first. */
  private readonly bans = new BoundedMap<string, Ban>(TRACKED_IPS_MAX)

  constructor(firstBanDurationMs: number) {
    this.firstBanDurationMs = firstBanDurationMs
  }

  /**
   * Bans an IP. Does nothing if it is already banned, so that in-flight requests do not extend the
   * ban.
   */
  ban(address: string, nowMs: number): void {
    if (this.remainingMs(address, nowMs) > 0) return
    const previousBan = this.findRecentBan(address, nowMs)
    const durationMs =
      previousBan === undefined
        ? this.firstBanDurationMs
        : Math.min(2 * previousBan.durationMs, BAN_DURATION_FACTOR_MAX * this.firstBanDurationMs)
    this.bans.delete(address)
    this.bans.set(address, { expiresAtMs: nowMs + durationMs, durationMs })
  }

  /** Returns the time remaining on the IP's ban, or 0 if it is not banned. */
  remainingMs(address: string, nowMs: number): number {
    const { expiresAtMs } = this.findRecentBan(address, nowMs) ?? { expiresAtMs: 0 }
    return Math.max(expiresAtMs - nowMs, 0)
  }

  listActive(nowMs: number): BannedAddress[] {
    return Array.from(this.bans, ([address, { expiresAtMs }]) => ({
      address,
      leftMs: expiresAtMs - nowMs,
    })).filter(({ leftMs: remainingMs }) => remainingMs > 0)
  }

  unban(address: string, nowMs: number): boolean {
    const wasBanned = this.remainingMs(address, nowMs) > 0
    this.bans.delete(address)
    return wasBanned
  }

  isOnProbation(address: string, nowMs: number): boolean {
    return this.findRecentBan(address, nowMs) !== undefined
  }

  private findRecentBan(address: string, nowMs: number): Ban | undefined {
    const ban = this.bans.get(address)
    if (ban === undefined || nowMs < ban.expiresAtMs + ban.durationMs) return ban
    this.bans.delete(address)
    return undefined
  }
}

/** Counts violations per IP in fixed one-second windows. */
export class StrikeCounter {
  private readonly counts = new Map<string, number>()
  private readonly windowCounter = new WindowCounter()

  /** Records a violation and returns the IP's count in the current window. */
  record(address: string, nowMs: number): number {
    if (this.windowCounter.add(nowMs) === 1) this.counts.clear()
    const count = (this.counts.get(address) ?? 0) + 1
    this.counts.set(address, count)
    return count
  }
}
