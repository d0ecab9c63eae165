import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { parseUpdateOffer, SIGNATURES_MAX, UPDATE_PATH } from '#core/protocol/updates.ts'
import { decodeUnverifiedRollback } from '#io/release/rollback-statement.ts'
import { formatHostPort } from '#std/host-port.ts'
import { VERSION } from '#std/version.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { send } from '../../support/http/http-client.ts'
import { startMember } from '../../support/piko/cluster.ts'
import {
  makeRelease,
  makeReleaseKey,
  makeRollback,
  relabelBundle,
} from '../../support/piko/releases.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { FAILURE, startUpdatingAgent, STATUS, UPDATED } from '../../support/piko/updating-agent.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { TestCa } from '../../support/tls/certificates.ts'

/** Release signatures and rollouts, from the CLI to the offer that a device receives. */

const ca = new TestCa()
const YAML = JSON.stringify({
  upstream: { tls: ca.issue({ names: ['IP:127.0.0.1'] }) },
  cluster: { secret: 'a-secret-of-at-least-thirty-two-bytes' },
})

async function start(release = makeRelease(), flags = [], id = 'n1') {
  const node = await startMember(id, [...release.flags, ...flags], YAML)
  const piko = async (line) => runPiko(`${line} ${atNode(node)}`)
  return {
    node,
    release,
    piko,
    api: new ApiClient(node),
    publish: async (signature = release.sign()) => {
      writeFileSync(join(release.dir, 'piko.sig'), `${await signature}\r\n`)
      return piko(`release publish ${release.dir}/piko.sig`)
    },
    offer: async (group = 'canary') => {
      const path = `${UPDATE_PATH}?group=${group}`
      const { body } = await send(node.addresses.upstream, { path, tls: { ca: ca.pem } })
      return parseUpdateOffer(JSON.parse(String(body)))
    },
    startDevice: (name, status, version = VERSION) => {
      const bundle = join(release.dir, `${name}.cjs`)
      writeFileSync(bundle, relabelBundle(version))
      const url = `https://${formatHostPort(node.addresses.upstream)}`
      const connectFlags = [`--connect.url=${url}`, `--connect.tls.root-cas=${ca.cert}`]
      return startUpdatingAgent(name, connectFlags, status, bundle)
    },
    /** Signs the served archive as containing the program with this hash. */
    signProgram: async (sha256) =>
      release.sign({ files: [{ ...release.file, program_sha256: sha256 }] }),
    addPeer: async (peerRelease = release) => {
      const peer = await start(
        peerRelease,
        ['--cluster.join', formatHostPort(node.addresses.gossip)],
        'n2',
      )
      await node.log.logged('node advertised an address', 2)
      return peer
    },
  }
}

/** Restores the node's own backup, with changes to the values of one record kind. */
async function restoreWith(api, kind, change) {
  const { records } = await api.get('exportRecords', { body: {} })
  for (const record of records) if (record.kind === kind) Object.assign(record.value, change)
  await api.get('importRecords', { body: { records, overwrite: true } })
}

test("each rollout command changes the group's offer on another node", async () => {
  const { piko, publish, release, addPeer, api } = await start()
  const { offer } = await addPeer()
  expect((await piko('rollout set canary --percent 10')).stderr).toContain('no published signature')
  const signature = await release.sign()
  expect((await publish(signature)).stdout).toContain('published')
  expect((await publish(signature)).stdout).toContain('nothing changed')
  for (const [line, output, percent, attempt] of [
    [`set canary --percent 10 --version ${VERSION}`, 'no known device', 10, 0],
    ['set canary --percent 10%', 'nothing changed', 10, 0],
    ['set canary', 'percent', 10, 0],
    ['set canary --percent 101', 'from 0 to 100', 10, 0],
    ['set canary --percent 50 --version 99.0.0', `serves ${VERSION}, not 99.0.0`, 10, 0],
    ['set Canary --percent 50', 'lowercase', 10, 0],
    ['pause canery', 'did you mean "canary"', 10, 0],
    ['retry canary', 'no known device has a failure', 10, 1],
    ['pause canary', 'paused', 0, 1],
    ['pause canary', 'nothing changed', 0, 1],
    ['set canary --percent 100', 'still paused', 0, 1],
    ['resume canary', 'resumed', 100, 1],
    ['set canary --percent 0', 'set', 0, 1],
    ['delete canary', 'deleted', 0, 0],
    ['resume canary', 'has no rollout', 0, 0],
  ]) {
    const { stdout, stderr } = await piko(`rollout ${line}`)
    expect(stdout + stderr).toContain(output)
    await expect
      .poll(offer)
      .toEqual({ version: VERSION, signatures: [signature], percent, attempt, rollbacks: [] })
    expect(await offer('default')).toMatchObject({ percent: 0 })
  }
  const { events } = await api.get('listEvents', { query: { types: 'admin.action' } })
  expect(events.find(({ data }) => data.operation === 'resumeRollout')).toMatchObject({
    subject: 'canary',
    data: { changes: [{ before: { paused: true }, after: { paused: false } }] },
  })
})

test('publishing refuses unusable signatures, and limits their number and size', async () => {
  const { piko, publish, release, offer } = await start()
  for (const [signature, error] of [
    [makeReleaseKey().export({ type: 'pkcs8', format: 'pem' }), 'nothing was sent'],
    [release.sign({ exp: 1 }), 'expired at 1970'],
    [release.sign({ version: '99.0.0' }), `the nodes serve ${VERSION}`],
    [makeRelease('another build').sign(), 'other hashes'],
  ])
    expect((await publish(signature)).stderr).toContain(error)
  await publish()
  for (let count = 2; count <= SIGNATURES_MAX + 1; count++) {
    const { code } = await publish(release.sign({}, makeReleaseKey()))
    expect(code).toBe(count > SIGNATURES_MAX ? 1 : 0)
  }
  expect(await publish(release.sign({ pin_keys: 'k' }))).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('different --pin-keys'),
  })
  expect((await publish(release.sign({ pin_keys: 'k'.repeat(5_000) }))).stderr).toContain(
    'in total',
  )
  const [{ key }] = JSON.parse((await piko('release list --json')).stdout)
  await piko(`release withdraw ${VERSION} --key ${key}`)
  await expect.poll(async () => (await offer()).signatures).toHaveLength(SIGNATURES_MAX - 1)
  await piko(`release withdraw ${VERSION}`)
  await expect.poll(offer).toMatchObject({ signatures: [] })
})

test('while a node serves another build, a rollout can only be lowered or paused', async () => {
  const { piko, publish, addPeer } = await start()
  await publish()
  await piko('rollout set canary --percent 10')
  const { offer } = await addPeer(makeRelease('another build'))
  expect(await offer()).toMatchObject({ percent: 0 })
  expect((await piko('rollout set canary --percent 11')).stderr).toMatch(/failed.*node n2 serves/)
  expect((await piko('rollout set canary --percent 9')).code).toBe(0)
  expect((await piko('rollout pause canary')).code).toBe(0)
  expect((await piko('rollout resume canary')).code).toBe(1)
})

test('a rollout survives a restart, but selects nobody for a newer build or after expiry', async () => {
  const flags = [`--state-dir=${mkdtempSync(join(tmpdir(), 'rollouts-'))}`]
  const first = await start(makeRelease(), flags)
  await first.publish()
  await first.piko('rollout set canary --percent 100')
  await first.node.stop()
  const { piko, api, offer, release } = await start(first.release, flags)
  expect(await offer()).toMatchObject({ percent: 100 })

  await restoreWith(api, 'rollout', { version: '0.0.1' })
  await expect.poll(offer).toMatchObject({ version: VERSION, percent: 0 })
  expect((await piko('rollout list')).stdout).toContain('not-served')
  await piko('rollout set canary --percent 5')
  await expect.poll(offer).toMatchObject({ percent: 5 })

  await restoreWith(api, 'release-signature', { jws: await release.sign({ exp: 1 }) })
  await expect.poll(offer).toMatchObject({ percent: 0 })
  expect((await piko('rollout get canary')).stderr).toContain('only expired signatures')
})

test('failed and stalled updates are reported, but a finished rollout is not', async () => {
  const { piko, publish, api, startDevice } = await start()
  const outdated = startDevice('pump-1', STATUS, '0.0.1')
  startDevice('pump-2', { ...STATUS, group: 'finished' })
  await eventually(async () => expect((await api.get('listAgents')).total).toBe(2))
  const expectProblems = async (...codes) =>
    eventually(async () => {
      const { problems } = await api.get('listProblems')
      expect(problems).toMatchObject(codes.map((code) => ({ code, subject: 'canary' })))
    })
  await publish()
  expect((await piko('rollout set finished --percent 100')).stdout).toContain(
    'unconfirmed (1 on an unknown build)',
  )
  const { stderr } = await piko(`rollout set canary --percent ${STATUS.bucket}`)
  expect(stderr).toMatch(/selects no device.*\n.*1 of 1 devices will reject/)
  expect((await piko('rollout set canary --percent 8')).stdout).toContain('0 updated, 1 pending')

  outdated.report({ ...STATUS, failure: { ...FAILURE, version: VERSION } })
  await eventually(async () => {
    const { stdout } = await piko('rollout get canary')
    expect(stdout).toContain(`pump-1: not-connected: ${FAILURE.message}`)
    expect(stdout).toMatch(new RegExp(`${STATUS.keys[0]} +1`))
    expect(stdout).toMatch(/0 pending, 1 failed[^]*0\.0\.1 +1 +0/)
  })
  await expectProblems('update-failed')
  expect((await api.get('listEvents', { query: { types: 'update.*' } })).events).toMatchObject([
    { subject: 'pump-1', data: { version: VERSION, running_version: '0.0.1', group: 'canary' } },
  ])
  expect((await piko('rollout retry canary')).stdout).toContain('1 pending, 0 failed')

  await piko(`release withdraw ${VERSION}`)
  await expectProblems('rollout-stalled')
  await piko('rollout pause canary')
  await expectProblems()
})

test('a rollout warns that a newer device will not downgrade', async () => {
  const { piko, publish, api, startDevice } = await start()
  startDevice('pump-1', STATUS, '99.0.0')
  await eventually(async () => expect((await api.get('listAgents')).total).toBe(1))
  await publish()
  expect((await piko('rollout set canary --percent 100')).stderr).toContain('will not downgrade')
})

/** Waits for the headline, the named device and the problems of the group "canary". */
async function expectHealth({ piko, api }, state, line = '', codes = []) {
  await eventually(async () => {
    const { stdout } = await piko('rollout get canary')
    expect(/state: +(.*)/.exec(stdout)[1]).toBe(state)
    expect(stdout.split('need attention:')[1] ?? '').toMatch(line || /^$/)
  })
  // A write to the rollout refreshes the problems at once.
  await api.get('pauseRollout', { params: { group: 'canary' } })
  await restoreWith(api, 'rollout', { paused: false })
  await eventually(async () => {
    expect((await api.get('listProblems')).problems.map(({ code }) => code)).toEqual(codes)
  })
}

test('a rollout is complete only while its devices run the build and are online', async () => {
  const cluster = await start()
  const { piko, publish, api, startDevice, signProgram } = cluster
  const device = startDevice('pump-1', UPDATED)
  await publish(signProgram(UPDATED.build.sha256))
  await piko('rollout set canary --percent 100')
  await expectHealth(cluster, 'complete')

  device.report({ ...UPDATED, check_error: 'the proxy said 403', failed_checks: 2 })
  await expectHealth(
    cluster,
    'degraded (1 with failing checks)',
    'pump-1: check-failing: the proxy said 403',
    ['update-check-failing'],
  )

  device.report({ ...UPDATED, on_probation: true })
  await expectHealth(cluster, 'complete (1 updated in the last hour)')
  await publish(signProgram('c'.repeat(64)))
  expect((await piko('rollout set canary --percent 100')).stderr).toContain('a higher version')
  await expectHealth(cluster, 'degraded (1 on another build)', 'pump-1: other-build', [
    'update-build-mismatch',
  ])

  await piko(`release withdraw ${VERSION}`)
  expect((await piko('rollout retry canary')).stderr).toContain(`${VERSION} was withdrawn`)
  await expectHealth(cluster, 'unconfirmed (1 on an unknown build)')

  await publish(signProgram(UPDATED.build.sha256))
  device.program.child.kill('SIGKILL')
  await expectHealth(cluster, 'degraded (1 silent since updating, 1 offline)', 'pump-1: silent', [
    'update-silent',
  ])
  expect((await piko('rollout list')).stdout).toMatch(/degraded.*1 silent/)
  expect(await api.get('getRollout', { params: { group: 'canary' } })).toMatchObject({
    state: 'complete',
    devices: { updated: 1, offline: 1, silent: 1 },
  })
})

test('a rollout that is taken back names the devices that cannot return', async () => {
  const cluster = await start()
  const { piko, publish, api, startDevice, signProgram } = cluster
  const claims = { version: VERSION, from: [UPDATED.build.sha256], to: [UPDATED.previous] }
  const jws = await makeRollback(claims)
  const keys = [decodeUnverifiedRollback(jws).keyFingerprint]
  const device = startDevice('pump-1', { ...UPDATED, keys })
  startDevice('returned', { ...STATUS, keys, build: UPDATED.previous }, UPDATED.previous.version)
  await eventually(async () => expect((await api.get('listAgents')).total).toBe(2))
  await publish(signProgram(UPDATED.build.sha256))
  await piko('rollout set canary --percent 100')
  await publish(jws)
  await expectHealth(cluster, 'rolling-back (1 not returned)')
  const { stdout, stderr } = await piko('rollout get canary')
  expect(stdout).toContain('2 of 2 selected; 1 updated, 0 pending')
  expect(stderr + (await piko('rollout retry canary')).stderr).not.toContain('release sign')

  device.report({ ...UPDATED, keys, previous: undefined })
  const blocked = ['pump-1: cannot-return: it has no previous program', ['rollback-blocked']]
  await expectHealth(cluster, 'rolling-back (1 not returned, 1 cannot return)', ...blocked)

  await publish(signProgram('c'.repeat(64)))
  await expectHealth(cluster, 'degraded (1 not returned, 1 cannot return)', ...blocked)
  expect((await piko('rollout get canary')).stdout).toContain('1 pending')

  await piko(`release withdraw ${VERSION}`)
  device.report({ ...UPDATED, group: 'other' })
  await expectHealth(cluster, 'rolled-back')
})

test.each(['one node', 'two nodes'])('agents that share a name count on %s', async (layout) => {
  const cluster = await start()
  const { piko, publish, api, startDevice, signProgram, addPeer } = cluster
  const other = layout === 'one node' ? cluster : await addPeer()
  const failed = { ...STATUS, failure: { ...FAILURE, version: VERSION } }
  const outdated = startDevice('clone', STATUS, UPDATED.previous.version)
  await eventually(async () => expect((await api.get('listAgents')).total).toBe(1))
  const updated = other.startDevice('clone', UPDATED)
  await publish(signProgram(UPDATED.build.sha256))
  await piko('rollout set canary --percent 100')
  const expectRollout = async (pattern) =>
    eventually(async () => expect((await piko('rollout get canary')).stdout).toMatch(pattern))
  await expectRollout(/state: +active[^]*1 updated, 1 pending/)

  outdated.report(failed)
  await expectRollout(/degraded[^]*1 updated, 0 pending, 1 failed[^]*clone: not-connected/)
  expect((await piko('device list --search update-failed')).stdout).toMatch(/clone.*not-connected/)
  expect((await api.get('listEvents', { query: { types: 'update.*' } })).events).toMatchObject([
    { subject: 'clone', data: { running_version: UPDATED.previous.version } },
  ])

  // The machine that has returned connects last.
  await outdated.program.stop('SIGKILL')
  startDevice('clone', { ...STATUS, build: UPDATED.previous }, UPDATED.previous.version)
  await expectRollout(/1 updated, 1 pending/)
  const claims = { version: VERSION, from: [UPDATED.build.sha256], to: [UPDATED.previous] }
  await publish(makeRollback(claims))
  await expectRollout(/rolling-back \(1 not returned/)
  await updated.program.stop('SIGKILL')
  await expectRollout(/rolled-back/)
})
