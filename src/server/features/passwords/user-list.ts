import { hash as digest, randomBytes } from 'node:crypto'
import type { BcryptThread, Comparison } from './bcrypt-thread.ts'

/** The users of one version of a file. A client's later requests cost a digest, not a check. */
export class UserList {
  private readonly hashes: ReadonlyMap<string, string>
  private readonly thread: Pick<BcryptThread, 'compare'>
  private readonly salt = randomBytes(16).toString('base64')
  /** By user: the digest of the password that was last accepted. */
  private readonly accepted = new Map<string, string>()
  /** By digest. A page that loads sends the same password many times at once. */
  private readonly checks = new Map<string, Promise<Comparison>>()

  constructor(hashes: ReadonlyMap<string, string>, thread: Pick<BcryptThread, 'compare'>) {
    this.hashes = hashes
    this.thread = thread
  }

  check(user: string, password: string, address: string): Comparison | Promise<Comparison> {
    const key = digest('sha256', `${this.salt}${user}:${password}`, 'base64')
    if (this.accepted.get(user) === key) return 'same'
    // An unknown user takes as long as a known one, so that nobody can probe for names.
    const [first] = this.hashes.values()
    const hash = this.hashes.get(user) ?? first
    if (hash === undefined) return 'different'
    const check =
      this.checks.get(key) ??
      this.thread.compare(password, hash, address).then((comparison) => {
        this.checks.delete(key)
        if (comparison !== 'same') return comparison
        if (!this.hashes.has(user)) return 'different'
        this.accepted.set(user, key)
        return comparison
      })
    this.checks.set(key, check)
    return check
  }
}
