import { randomBelow, type Random } from '#std/prng.ts'

/**
 * Selects gossip targets in shuffled round-robin order, reshuffling after each pass (SWIM, Das et
 * al., 2002, §4.3). Every peer is therefore contacted at least once in two passes.
 */
export class PeerSelector {
  private readonly random: Random
  private remainingIds: string[] = []

  constructor(random: Random) {
    this.random = random
  }

  /** Returns the next peer from `ids()`, or undefined if none is eligible. */
  next(ids: () => Iterable<string>, isEligible: (id: string) => boolean): string | undefined {
    return this.take(isEligible) ?? this.refill(ids, isEligible)
  }

  private take(isEligible: (id: string) => boolean): string | undefined {
    while (true) {
      const id = this.remainingIds.pop()
      if (id === undefined || isEligible(id)) return id
    }
  }

  private refill(
    ids: () => Iterable<string>,
    isEligible: (id: string) => boolean,
  ): string | undefined {
    this.remainingIds = [...ids()]
    for (let i = this.remainingIds.length - 1; i > 0; i--) {
      const j = randomBelow(this.random, i + 1)
      const swappedId = this.remainingIds[i] as string
      this.remainingIds[i] = this.remainingIds[j] as string
      this.remainingIds[j] = swappedId
    }
    return this.take(isEligible)
  }
}
