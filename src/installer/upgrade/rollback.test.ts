import { generateKeyPairSync } from 'node:crypto'
import { expect, test } from 'vitest'
import { PROBATION_MS } from '#core/protocol/updates.ts'
import { signRelease } from '#io/release/release-signature.ts'
import { signRollback } from '#io/release/rollback-statement.ts'
import { readProbation } from '../install/previous-program.ts'
import { refuseBuilds } from '../install/update-settings.ts'
import { selectRelease } from './select-release.ts'
import { selectRollback, verifyRollbacks } from './select-rollback.ts'

const [PINNED, OTHER] = [0, 1].map(() => {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519')
  const pem = publicKey.export({ type: 'spki', format: 'pem' })
  return { key: privateKey, algorithm: 'EdDSA', pem }
})
const [GOOD, BAD, UNRELATED] = ['a', 'b', 'c'].map((digit) => digit.repeat(64))
const exp = Math.floor(Date.now() / 1_000) + 3_600
const previous = { version: '1.0.0', sha256: GOOD }
const STATEMENT = { version: '1.2.0', from: [BAD], to: [previous], exp }
const SETTINGS = { version: '1.0.0', keys: PINNED.pem, retired_keys: [] }

test.each([
  ['names both builds', {}, PINNED, true],
  ['is signed by another key', {}, OTHER, false],
  ['has expired', { exp: 1 }, PINNED, false],
  ['takes back another build', { from: [UNRELATED] }, PINNED, false],
  ['names another previous build', { to: [{ ...previous, sha256: UNRELATED }] }, PINNED, false],
  ['gives that build another version', { to: [{ ...previous, version: '1.1.0' }] }, PINNED, false],
])('a statement that %s', async (_title, change, key, isSelected) => {
  const jws = await signRollback({ ...STATEMENT, ...change }, key)
  const statements = await verifyRollbacks(['not a JWS', jws], SETTINGS, Date.now())
  const statement = selectRollback(statements, { installedHash: BAD, previous })
  expect(statement !== undefined).toBe(isSelected)
})

test('a release signature is no rollback statement, whatever it claims', async () => {
  const jws = await signRelease({ ...STATEMENT, files: [] }, PINNED)
  expect(await verifyRollbacks([jws], SETTINGS, Date.now())).toEqual([])
})

async function select(version, settings, sha256 = UNRELATED) {
  const files = [{ name: 'piko_x.cjs', platform: 'node', size: 1, sha256 }]
  const jws = await signRelease({ version, files, exp, pin_keys: OTHER.pem }, PINNED)
  return selectRelease({ version, signatures: [jws] }, { settings, isBundle: true })
}

test('a build that was taken back is refused, but not a new build of its version', async () => {
  const settings = refuseBuilds(SETTINGS, [BAD])
  await expect(select('1.2.0', settings, BAD)).rejects.toMatchObject({ code: 'taken-back' })
  expect((await select('1.2.0', settings)).version).toBe('1.2.0')
})

test.each([
  ['1.1.0', PINNED],
  ['1.2.0', PINNED],
  ['1.2.1', OTHER],
])('after a return from 1.2.0, only a later version rotates keys: %s', async (version, key) => {
  const { settings } = await select(version, { ...SETTINGS, highest_version: '1.2.0' })
  expect(settings.keys).toBe(key.pem)
})

test.each([
  [0, true],
  [PROBATION_MS - 1, true],
  [PROBATION_MS, false],
  [-1, false],
])('%i ms after an update, the program is on probation: %s', (elapsedMs, isOnProbation) => {
  const machine = { read: () => '{"started_at_ms":5000,"attempt":0}' }
  const probation = readProbation({ programDir: '/slot' }, 5_000 + elapsedMs, machine)
  expect(probation !== undefined).toBe(isOnProbation)
})
