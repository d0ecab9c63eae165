import { expect, test } from 'vitest'
import { HTPASSWD } from '#test/support/auth/htpasswd.ts'
import { parseUsers } from './users-file.ts'

test('parses users, ignoring comments and blank lines, with any line ending', () => {
  const { hashes, errors } = parseUsers(`# team\r\n${HTPASSWD.ann}:Ann\r\n\n ${HTPASSWD.bob} \r`)
  expect([...(hashes ?? [])].map((user) => user.join(':'))).toEqual([HTPASSWD.ann, HTPASSWD.bob])
  expect(errors).toEqual([])
})

test.each([
  ['MD5', HTPASSWD.old],
  ['a plaintext password', 'eve:hunter2'],
  ['no hash', 'hunter2'],
  ['no name', HTPASSWD.ann.slice(3)],
  ['a truncated hash', HTPASSWD.ann.slice(0, -1)],
  ['an excessive bcrypt cost', HTPASSWD.ann.replace('$05$', '$31$')],
  ['a duplicate user', HTPASSWD.ann.replace('ann', 'bob')],
])('a line with %s is skipped and reported by line number only', (_, line) => {
  const { hashes, errors } = parseUsers(`${HTPASSWD.bob}\n${line}\n`)
  expect([...(hashes ?? [])].map((user) => user.join(':'))).toEqual([HTPASSWD.bob])
  expect(errors).toEqual([expect.stringMatching(/^line 2 /)])
  expect(errors[0]).not.toContain('hunter2')
})
