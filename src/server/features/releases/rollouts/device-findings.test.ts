import { expect, test } from 'vitest'
import { inspectDevices } from './device-findings.ts'

const HOUR_MS = 3_600_000
const ROLLOUT = { version: '2.0.0', percent: 10, paused: false, attempt: 0 }
const BUILD = { version: '2.0.0', sha256: 'new' }
const OLD = { version: '1.0.0', sha256: 'old' }
const OTHER = { version: '2.0.0', sha256: 'other' }
const CHECK = { check_error: '403', failed_checks: 1 }

/** Returns what is found about one device, as text. */
function inspect({ version = '2.0.0', offlineForMs, ...status }, builds = {}, rollout = ROLLOUT) {
  const update = { group: 'g', bucket: 0, keys: ['k'], build: BUILD, previous: OLD, ...status }
  const cohort = { version, devices: [{ name: 'a', offlineForMs, update }] }
  const known = { hashes: new Set(['new']), hasAllHashes: true, rollbacks: [], isTakenBack: false }
  const found = inspectDevices(rollout, [cohort], (of) => ({
    ...known,
    ...(of === rollout.version && builds),
  }))
  const findings = Object.values(found.byReason).flat()
  return [
    ...findings.map(({ reason, message }) => `${reason}: ${message}`),
    ...(found.unknownBuildCount > 0 ? ['unknown'] : []),
    ...(found.notReturnedCount > 0 ? ['not returned'] : []),
  ].join('; ')
}

test.each([
  ['switched off after its probation', { offlineForMs: 0 }, /^$/],
  ['online on probation', { on_probation: true }, /^$/],
  ['offline on probation', { offlineForMs: 23 * HOUR_MS, on_probation: true }, /^silent/],
  ['offline for a day', { offlineForMs: 24 * HOUR_MS, on_probation: true }, /^$/],
  ['offline during the trial', { offlineForMs: 0, build: OLD }, /^silent/],
  ['online during the trial', { build: OLD }, /^unknown$/],
  ['offline after an old updater ran', { offlineForMs: 0, build: undefined }, /^silent/],
  ['offline on an older version', { version: '1.0.0', offlineForMs: 0, build: undefined }, /^$/],
  ['another hash', { build: OTHER }, /^other-build/],
  ['one failed check', CHECK, /^$/],
  ['two failed checks', { ...CHECK, failed_checks: 2 }, /^check-failing: 403$/],
  ['two failed checks, offline', { ...CHECK, failed_checks: 2, offlineForMs: 0 }, /^$/],
  ['one failed check, pending', { ...CHECK, version: '1.0.0' }, /^check-failing/],
  ['one failed check, not selected', { ...CHECK, version: '1.0.0', bucket: 10 }, /^$/],
])('inspectDevices: %s', (_, device, expected) => expect(inspect(device)).toMatch(expected))

test('inspectDevices: a hash that nobody can know is no finding', () => {
  expect(inspect({ build: OTHER }, { hasAllHashes: false })).toBe('unknown')
})

test.each([
  ['can return', {}, /^not returned$/],
  ['is in its trial', { build: OLD, previous: undefined }, /^not returned$/],
  ['has returned', { ...CHECK, version: '1.0.0', build: OLD }, /^$/],
  ['cannot fetch the statement', CHECK, /^check-failing/],
  ['reports no hash', { build: undefined }, /^cannot-return: it reports neither/],
  ['has no previous program', { previous: undefined }, /^cannot-return: it has no previous/],
  ['ran another build before', { previous: { ...OLD, sha256: 'x' } }, /previous build, 1.0.0/],
  ['runs another file of the release', { build: OTHER }, /^cannot-return: .* name its build/],
  ['pins another key', { keys: ['other'] }, /^cannot-return: it pins no key/],
  ['failed to return', { rollback_error: 'disk full' }, /^cannot-return: disk full/],
  ['missed the statement', { exp: 1 }, /^cannot-return: .* expired/],
])('inspectDevices: after a rollback, a device that %s', (_, device, expected) => {
  const statement = { version: '2.0.0', from: ['new'], to: [OLD], exp: device.exp ?? 2 ** 40 }
  const builds = { rollbacks: [{ statement, keyFingerprint: 'k' }], isTakenBack: true }
  expect(inspect(device, builds)).toMatch(expected)
})
