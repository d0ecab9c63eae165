import { expect, test } from 'vitest'
import { localReply, requestError } from '../../../net/http/local-reply.ts'
import { joinChallenges } from './challenges.ts'

const asking = (challenge?: string) => ({
  ...requestError(401, 'no'),
  ...(challenge !== undefined && { fields: { 'www-authenticate': challenge } }),
})

test('joinChallenges: a redirect goes before any 401', () => {
  const redirect = localReply(302, { location: 'https://id.example.com' })
  expect(joinChallenges([asking(), redirect])).toBe(redirect)
})

test.each([
  [
    ['Basic realm="a"', undefined],
    ['Basic realm="a"', 'Bearer'],
  ],
  [
    [undefined, 'Basic realm="a"', 'Bearer scope="b"'],
    ['Bearer scope="b"', 'Basic realm="a"'],
  ],
])('joinChallenges: %j become %j', (challenges, joined) => {
  const { fields } = joinChallenges(challenges.map((challenge) => asking(challenge)))
  expect(fields).toEqual({ 'WWW-Authenticate': joined })
})
