import { expect, test, vi } from 'vitest'
import { HTPASSWD } from '#test/support/auth/htpasswd.ts'
import { parseUsers } from '#io/auth/users-file.ts'
import { BcryptThread, QUEUE_LENGTH_MAX } from './bcrypt-thread.ts'
import { BURST_MS } from './guess-budget.ts'
import { FAILED_ATTEMPTS_MAX, CLIENTS_PER_USER_MAX, UserList } from './passwords.ts'

const thread = new BcryptThread((error) => expect.fail(error.message))
const hashes = parseUsers(`${HTPASSWD.bob}\n${HTPASSWD.ann}`).hashes ?? new Map()

test("accepts only the user's own password", async () => {
  const users = new UserList(hashes, thread)
  expect(await users.check('ann', 'pass:wört', 'a')).toBe('same')
  expect(await users.check('ann', 'pass:wort', 'a')).toBe('different')
  expect(await users.check('ann', 'secret', 'a')).toBe('different')
  // It is compared with the hash of the first user, whose password this is.
  expect(await users.check('nobody', 'secret', 'a')).toBe('different')
})

test('hashes a password once, even if many requests present it concurrently', async () => {
  const users = new UserList(hashes, thread)
  const first = users.check('bob', 'secret', 'a')
  expect(users.check('bob', 'secret', 'a')).toBe(first)
  expect(await first).toBe('same')
  expect(users.check('bob', 'secret', 'a')).toBe('same')
})

test.each([
  ['an address', () => '203.0.113.9'],
  ['an IPv6 network', (i) => `2001:db8::${i.toString(16)}`],
  ['a client whose proxy reports its ports', (i) => `203.0.113.10:${1_024 + i}`],
])(
  'password guessing by %s fills the hashing queue but does not lock out other clients',
  async (_name, addressOf) => {
    const users = new UserList(hashes, thread)
    const guess = async (_: unknown, i: number) => users.check('bob', `guess ${i}`, addressOf(i))
    const guesses = Promise.all(Array.from({ length: 2 * QUEUE_LENGTH_MAX }, guess))
    expect(await users.check('bob', 'secret', 'bob')).toBe('same')
    expect((await guesses).filter((outcome) => outcome === 'busy')).toHaveLength(QUEUE_LENGTH_MAX)
  },
)

/** A list on a thread of its own, which remembers the password of bob from the address `nat`. */
async function remembering() {
  const own = new BcryptThread((error) => expect.fail(error.message))
  const users = new UserList(hashes, own)
  await users.check('bob', 'secret', 'nat')
  const limit = (client) => {
    for (let i = 0; i < 100; i++) own.guessLimiter.charge(client, BURST_MS, performance.now())
  }
  const guess = async (user, address, count) => {
    const one = async (_, i) => users.check(user, `guess ${i}`, address)
    return Promise.all(Array.from({ length: count }, one))
  }
  return { own, users, limit, guess }
}

test('a rate-limited client cannot distinguish a correct cached password from a wrong password', async () => {
  const { users, limit } = await remembering()
  limit('attacker')
  expect(await users.check('bob', 'secret', 'attacker')).toBe('limited')
})

test('a client rejected by a full hashing queue cannot distinguish a correct cached password from a wrong password', async () => {
  const { users, guess } = await remembering()
  const guesses = guess('bob', 'attacker', QUEUE_LENGTH_MAX + 1)
  expect(await users.check('bob', 'secret', 'attacker')).toBe('busy')
  await guesses
})

test.each(['attacker', 'nat'])(
  'password guesses from %s cannot reveal that a check of the correct password is queued',
  async (from) => {
    const { users, limit, guess } = await remembering()
    const login = users.check('ann', 'pass:wört', 'nat')
    limit(from)
    const guesses = guess('ann', from, 1)
    expect(await users.check('ann', 'pass:wört', from)).toBe('limited')
    expect([await login, await guesses]).toEqual(['same', ['limited']])
  },
)

test('a logged-in user stays authenticated at a rate-limited IP until that IP sends too many wrong passwords for the user', async () => {
  const { users, limit, guess } = await remembering()
  await users.check('bob', 'secret', 'home')
  limit('nat')
  await guess('ann', 'nat', 100)
  await guess('bob', 'attacker', 10)
  // The same wrong passwords again are no further guesses.
  for (let i = 0; i < 10; i++) await guess('bob', 'nat', FAILED_ATTEMPTS_MAX)
  expect(users.check('bob', 'secret', 'nat')).toBe('same')
  await users.check('bob', 'one more', 'nat')
  expect(await users.check('bob', 'secret', 'nat')).toBe('limited')
  expect(users.check('bob', 'secret', 'home')).toBe('same')
})

test("a user's cached password is accepted from additional clients without hashing, and the oldest client is eventually evicted", async () => {
  const { own, users } = await remembering()
  const posted = vi.spyOn(own.thread, 'postMessage')
  for (let i = 1; i < CLIENTS_PER_USER_MAX; i++) await users.check('bob', 'secret', `c${i}`)
  expect(users.check('bob', 'secret', 'nat')).toBe('same')
  expect(await users.check('bob', 'secret', 'last')).toBe('same')
  await expect(users.check('bob', 'secret', 'nat')).resolves.toBe('same')
  expect(posted).not.toHaveBeenCalled()
})
