import { expect, test } from 'vitest'
import { isQuorum } from './quorum.ts'
import { computeNextMembers } from './voter-set.ts'

/**
 * Parses a vote notation. `a` is a serving node, and `a>b` is node b that was formerly a. Suffixes:
 * `?` starting, `!` stopping, `0` no accepted proposal, `~` no disk.
 */
const votesOf = (words) =>
  words.split(' ').map((word) => {
    const ids = word.match(/[a-z]/g)
    const running = word.includes('?') ? 'starting' : 'serving'
    const phase = word.includes('!') ? 'stopping' : running
    const accepted = word.includes('0') ? undefined : {}
    const id = ids.at(-1)
    return { nodeId: id, voterId: id, ids, phase, accepted, hasDisk: !word.includes('~') }
  })

test.each([
  ['abc', '', 'b c', true],
  ['abc', '', 'a d e', false],
  ['ab', '', 'a', true],
  ['ab', '', 'b', false],
  ['abc', '', 'a>x b>y', true],
  ['abc', '', 'c>x c>y', false],
  ['abc', '', 'a>b', false],
  ['abc', '', 'a b0', false],
  ['abc', '', 'a b0 c0', false],
  ['a', 'abc', 'a', false],
  ['a', 'abc', 'b c', false],
  ['a', 'abc', 'a c', true],
])(
  'isQuorum: with members %s, former members "%s" and votes %s, returns %s',
  (members, former, votes, expected) => {
    const decision = { members: members.split(''), former: former ? former.split('') : undefined }
    expect(isQuorum(decision, votesOf(votes))).toBe(expected)
  },
)

test.each([
  ['b', 'a b c?', 'ba'],
  ['abc', 'a b', 'abc'],
  ['abc', 'a b? d', 'abd'],
  ['abc', 'a b c d', 'dabc'],
  ['dabc', 'b c d', 'dbc'],
  ['abc', 'a>x b c', 'xbc'],
  ['abc', 'a! b! c', 'c'],
  ['abc', 'a! b! c!', 'abc'],
  ['abc', 'a b!', 'a'],
  ['a', 'a a>x a>y', 'axy'],
  ['ab', 'a~ b~ c', 'c'],
  ['a', 'a~ b~', 'ab'],
])('computeNextMembers: members %s with votes %s become %s', (members, votes, expected) => {
  expect(computeNextMembers(members.split(''), votesOf(votes)).join('')).toBe(expected)
})
