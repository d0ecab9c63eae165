import { expect, test } from 'vitest'
import { HTPASSWD } from '../../../../test/support/htpasswd.ts'
import { parseUsers } from '../../../auth/users-file.ts'
import { BcryptThread, WAITING_MAX } from './bcrypt-thread.ts'
import { UserList } from './user-list.ts'

const thread = new BcryptThread((error) => expect.fail(error.message))
const hashes = parseUsers(`${HTPASSWD.bob}\n${HTPASSWD.ann}`).hashes ?? new Map()

test('only the password of that user is the same', async () => {
  const users = new UserList(hashes, thread)
  expect(await users.check('ann', 'pass:wört', 'a')).toBe('same')
  expect(await users.check('ann', 'pass:wort', 'a')).toBe('different')
  expect(await users.check('ann', 'secret', 'a')).toBe('different')
  // It is compared with the hash of the first user, whose password this is.
  expect(await users.check('nobody', 'secret', 'a')).toBe('different')
})

test('a password is checked once, also when many requests bring it together', async () => {
  const users = new UserList(hashes, thread)
  const first = users.check('bob', 'secret', 'a')
  expect(users.check('bob', 'secret', 'b')).toBe(first)
  expect(await first).toBe('same')
  expect(users.check('bob', 'secret', 'a')).toBe('same')
})

test.each([
  ['an address', () => '203.0.113.9'],
  ['an IPv6 network', (i) => `2001:db8::${i.toString(16)}`],
  ['a client whose proxy names its ports', (i) => `203.0.113.10:${1_024 + i}`],
])('%s that guesses fills the queue, and keeps no other out', async (_name, addressOf) => {
  const users = new UserList(hashes, thread)
  const guess = async (_: unknown, i: number) => users.check('bob', `guess ${i}`, addressOf(i))
  const guesses = Promise.all(Array.from({ length: 2 * WAITING_MAX }, guess))
  expect(await users.check('bob', 'secret', 'bob')).toBe('same')
  expect((await guesses).filter((outcome) => outcome === 'busy')).toHaveLength(WAITING_MAX)
})
