import { hash as digest, randomBytes } from 'node:crypto'
import { BoundedMap } from '../../../std/bounded-map.ts'
import { clientNetwork } from '../../../std/client-network.ts'
import type { BcryptThread, Comparison } from './bcrypt-thread.ts'

/** The clients that are remembered for one user. */
export const USER_CLIENTS_MAX = 1_000
/** The different wrong passwords for a user that a remembered client may send. */
export const MISSES_MAX = 3

/** The password of a user that was last accepted. */
interface Accepted {
  readonly key: string
  /** The clients that have shown it, oldest first, with the digests of their misses since. */
  readonly clients: Map<string, string[]>
}

/**
 * The users of one version of a file. A client's later requests cost a digest, not a check.
 *
 * A digest tells right from wrong at no cost, so only a client that has shown the user's password
 * gets its answer from one at once, and only until it guesses. All others need a turn on the
 * thread, which compares nothing for a client that it refuses.
 */
export class UserList {
  private readonly hashes: ReadonlyMap<string, string>
  private readonly thread: Pick<BcryptThread, 'compare'>
  private readonly salt = randomBytes(16).toString('base64')
  /** By user. */
  private readonly accepted = new Map<string, Accepted>()
  /**
   * By user and client. A page that loads sends the same password many times at once. Only the
   * latest check is shared, or guesses could search for a right password that waits.
   */
  private readonly checks = new Map<string, { key: string; outcome: Promise<Comparison> }>()

  constructor(hashes: ReadonlyMap<string, string>, thread: Pick<BcryptThread, 'compare'>) {
    this.hashes = hashes
    this.thread = thread
  }

  check(user: string, password: string, address: string): Comparison | Promise<Comparison> {
    const key = digest('sha256', `${this.salt}${user}:${password}`, 'base64')
    const client = clientNetwork(address)
    if (this.recalls(user, key, client)) return 'same'
    // An unknown user takes as long as a known one, so that nobody can probe for names.
    const [first] = this.hashes.values()
    const hash = this.hashes.get(user) ?? first
    if (hash === undefined) return 'different'
    const asker = `${user}:${client}`
    const latest = this.checks.get(asker)
    if (latest?.key === key) return latest.outcome
    const isKnown = (): boolean => this.accepted.get(user)?.key === key
    const outcome = this.thread.compare({ client, password, hash, isKnown }).then((comparison) => {
      if (this.checks.get(asker)?.key === key) this.checks.delete(asker)
      if (comparison !== 'same') return comparison
      if (!this.hashes.has(user)) return 'different'
      this.remember(user, key, client)
      return comparison
    })
    this.checks.set(asker, { key, outcome })
    return outcome
  }

  /** Whether the client has shown this password before. Another one counts as a miss. */
  private recalls(user: string, key: string, client: string): boolean {
    const accepted = this.accepted.get(user)
    const misses = accepted?.clients.get(client)
    if (accepted === undefined || misses === undefined) return false
    if (accepted.key === key) return true
    if (!misses.includes(key)) misses.push(key)
    if (misses.length > MISSES_MAX) accepted.clients.delete(client)
    return false
  }

  private remember(user: string, key: string, client: string): void {
    const before = this.accepted.get(user)
    const clients =
      before?.key === key ? before.clients : new BoundedMap<string, string[]>(USER_CLIENTS_MAX)
    this.accepted.set(user, { key, clients: clients.set(client, []) })
  }
}
