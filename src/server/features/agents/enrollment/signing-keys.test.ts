import { jwtVerify } from 'jose'
import { expect, test } from 'vitest'
import { TenantDirectory } from '../../../base/tenants/tenant-directory.ts'
import { signAgentToken, verifyAgentToken } from './agent-token.ts'
import { AgentIndex } from './agent-index.ts'
import { SigningKeys } from './signing-keys.ts'
import { isFreshChallenge, createChallenge } from './token-exchange.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const START_MS = Date.UTC(2030, 0)

async function scene() {
  const held = new Map()
  const keys = new SigningKeys({
    get: (_, key) => held.get(key),
    list: () => [...held.values()],
    put: async (_, key, value) => held.set(key, { key, value }),
    delete: async (_, key) => held.delete(key),
  })
  await keys.rotate(START_MS, HOUR_MS)
  const agentIndex = new AgentIndex(new TenantDirectory([]), new Map(), false)
  const agent = { publicKey: 'key', state: 'approved', listen: ['pump-1'] }
  agentIndex.set('pump-1', agent)
  const tokenAt = (nowMs) =>
    signAgentToken({ key: 'pump-1', agent }, keys.getSigner(nowMs), { nowMs, lifetimeMs: HOUR_MS })
  const verify = (token, nowMs = START_MS) => verifyAgentToken(token, { keys, agentIndex }, nowMs)
  return { held, keys, agentIndex, agent, tokenAt, verify }
}

test('SigningKeys: a key is replicated before it is used for signing, and is kept until its tokens have expired', async () => {
  const { held, keys, tokenAt, verify } = await scene()
  const used = new Set([keys.getSigner(START_MS).id])
  const tokens = []
  for (let nowMs = START_MS; nowMs < START_MS + 75 * HOUR_MS; nowMs += 5 * MINUTE_MS) {
    await keys.rotate(nowMs, HOUR_MS)
    const { id } = keys.getSigner(nowMs)
    if (!used.has(id)) expect(nowMs - held.get(id).value.createdAtMs).toBe(10 * MINUTE_MS)
    used.add(id)
    tokens.push(tokenAt(nowMs))
    expect(verify(tokens.at(-12) ?? tokens[0], nowMs)).toMatchObject({ subject: 'pump-1' })
  }
  expect([used.size, held.size]).toEqual([4, 1])
})

test('SigningKeys: a future-dated key from a skewed clock is not used for signing and does not block rotation', async () => {
  const { keys } = await scene()
  const first = keys.getSigner(START_MS).id
  await keys.rotate(START_MS + 17_000 * HOUR_MS, HOUR_MS)
  expect(keys.getSigner(START_MS + HOUR_MS).id).toBe(first)
  await keys.rotate(START_MS + 25 * HOUR_MS, HOUR_MS)
  expect(keys.getSigner(START_MS + 26 * HOUR_MS).id).not.toBe(first)
})

test('SigningKeys: the latest key stays in use for signing while a new key cannot be stored', async () => {
  const { tokenAt, verify } = await scene()
  const laterMs = START_MS + 10_000 * HOUR_MS
  expect(verify(tokenAt(laterMs), laterMs)).toMatchObject({ listen: ['pump-1'], connect: [] })
})

test("an agent token is a JWT whose validity depends on its signature, its expiry and the agent's record", async () => {
  const { held, agentIndex, agent, tokenAt, verify } = await scene()
  const token = tokenAt(START_MS)
  const secret = Buffer.from([...held.values()][0].value.secret)
  const { payload } = await jwtVerify(token, secret, { currentDate: new Date(START_MS) })
  expect(payload).toMatchObject({ sub: 'pump-1', piko: { listen: ['pump-1'] } })

  const [header, , signature] = token.split('.')
  const later = Buffer.from(JSON.stringify({ ...payload, exp: 2e9 })).toString('base64url')
  for (const changed of [`${header}.${later}.${signature}`, `${token}.`, `${header}.${later}.`]) {
    expect(verify(changed)).toEqual({ refused: 'invalid-token' })
  }
  expect(verify('eyJhbGciOiJIUzI1NiJ9.e30.x')).toBeUndefined()
  expect(verify(token, START_MS + HOUR_MS)).toEqual({ refused: 'expired-token' })
  agentIndex.set('pump-1', { ...agent, state: 'removed' })
  expect(verify(token)).toEqual({ refused: 'revoked-token' })
  agentIndex.set('pump-1', { ...agent, publicKey: 'that of its replacement' })
  expect(verify(token)).toHaveProperty('refused')
})

test('an agent authentication challenge is valid for two minutes, and fails verification with unrelated signing keys', async () => {
  const [{ keys }, other] = [await scene(), await scene()]
  const challenge = createChallenge(keys.getSigner(START_MS), START_MS)
  expect(isFreshChallenge(challenge, keys, START_MS + 2 * MINUTE_MS)).toBe(true)
  expect(isFreshChallenge(challenge, keys, START_MS + 2 * MINUTE_MS + 1)).toBe(false)
  expect(isFreshChallenge(challenge, other.keys, START_MS)).toBe(false)
  const moved = challenge.replace(String(START_MS), String(START_MS + 1))
  expect(isFreshChallenge(moved, keys, START_MS)).toBe(false)
})
