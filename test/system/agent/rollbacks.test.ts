import { spawnSync } from 'node:child_process'
import { createPublicKey, hash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { parseUpdateOffer, ROLLBACKS_MAX, UPDATE_PATH } from '#core/protocol/updates.ts'
import { DOWNLOAD_PATH, INSTALL_SCRIPT_PATH } from '#io/net/http/port-routes.ts'
import { formatHostPort } from '#std/host-port.ts'
import { VERSION } from '#std/version.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { send } from '../../support/http/http-client.ts'
import { startMember } from '../../support/piko/cluster.ts'
import { makeRelease, makeReleaseKey, makeRollback } from '../../support/piko/releases.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { TestCa } from '../../support/tls/certificates.ts'

/** What nodes serve after a release is withdrawn, taken back or signed again. */

const ca = new TestCa()
const YAML = JSON.stringify({
  upstream: { tls: ca.issue({ names: ['IP:127.0.0.1'] }) },
  cluster: { secret: 'a-secret-of-at-least-thirty-two-bytes' },
})
const KEY = makeReleaseKey()
const EXECUTABLE = hash('sha256', 'an executable')
const ARCHIVE = `piko_${VERSION}_linux_x64.tar.gz`
const FILES = [
  {
    name: ARCHIVE,
    platform: 'linux-x64',
    size: 7,
    sha256: hash('sha256', 'a build'),
    program_sha256: EXECUTABLE,
  },
]
const earlierBuild = (patch) => ({ version: `0.0.${patch}`, sha256: hash('sha256', `${patch}`) })

const signStatement = async (claims = {}) =>
  makeRollback({ version: VERSION, from: [EXECUTABLE], to: [earlierBuild(1)], ...claims }, KEY)

async function start(id = 'n1', flags = []) {
  const release = makeRelease()
  const node = await startMember(id, [...release.flags, ...flags], YAML)
  const api = new ApiClient(node)
  const piko = async (line) => runPiko(`${line} ${atNode(node)}`)
  const get = async (path) => send(node.addresses.upstream, { path, tls: { ca: ca.pem } })
  return {
    node,
    api,
    piko,
    get,
    sign: async (claims = {}) => release.sign({ files: FILES, ...claims }, KEY),
    publish: async (signature) => {
      writeFileSync(join(release.dir, 'piko.sig'), await signature)
      return piko(`release publish ${release.dir}/piko.sig`)
    },
    offer: async (group = 'canary') =>
      parseUpdateOffer(JSON.parse(String((await get(`${UPDATE_PATH}?group=${group}`)).body))),
    /** Returns what install.sh prints if it refuses, and otherwise undefined. */
    getRefusal: async () => {
      const script = String((await get(INSTALL_SCRIPT_PATH)).body)
      if (script.includes('download()')) return undefined
      const { status, stderr } = spawnSync('sh', { input: script, encoding: 'utf8' })
      return `${status}: ${stderr}`
    },
    /** Restores the node's own backup, with another document in the records of one kind. */
    restoreWith: async (kind, jws) => {
      const { records } = await api.get('exportRecords', { body: {} })
      for (const record of records) if (record.kind === kind) record.value.jws = await jws
      await api.get('importRecords', { body: { records, overwrite: true } })
    },
  }
}

test('a statement reaches every group on every node, and ends the offer of its build', async () => {
  const { node, api, piko, sign, publish } = await start()
  const peer = await start('n2', ['--cluster.join', formatHostPort(node.addresses.gossip)])
  await node.log.logged('node advertised an address', 2)
  await publish(sign())
  await piko('rollout set canary --percent 100')
  const statement = await signStatement()
  expect((await publish(statement)).stdout).toContain('taken back')
  expect((await publish(statement)).stdout).toContain('nothing changed')
  for (const group of ['canary', 'without-rollout'])
    await expect
      .poll(async () => peer.offer(group))
      .toMatchObject({ signatures: [], percent: 0, rollbacks: [statement] })
  expect(await peer.getRefusal()).toMatch(/^1: .*Nothing was installed/)
  expect((await publish(sign())).stderr).toContain('has taken back this build')
  expect((await piko('release list')).stdout).toMatch(/TAKEN BACK.*\n.* active .* 0\.0\.1/)
  expect(JSON.parse((await piko('release list --json')).stdout)).toEqual([])
  expect(JSON.parse((await piko('release list --rollback --json')).stdout)).toMatchObject([
    { version: VERSION, from: [EXECUTABLE], to: [earlierBuild(1)] },
  ])
  const { events } = await api.get('listEvents', { query: { types: 'admin.action' } })
  expect(events.map(({ subject }) => subject)).not.toContain('publishRelease')

  const withdrawal = `release withdraw ${VERSION} --rollback`
  expect((await piko(withdrawal)).stderr).toContain('still refuse the build')
  expect((await piko(withdrawal)).stderr).toContain('has no rollback statement')
  await publish(sign())
  await expect.poll(peer.offer).toMatchObject({ percent: 100, rollbacks: [] })
  await expect.poll(peer.getRefusal).toBeUndefined()
})

test('only a renewal replaces a statement, and the statements fit in an offer', async () => {
  const { api, publish, offer, piko } = await start()
  expect((await publish(signStatement({ exp: 1 }))).stderr).toContain('expired at 1970')
  const publishAll = async (claimsList) => {
    for (const claims of claimsList)
      await api.get('publishRelease', { body: { signature: await signStatement(claims) } })
  }
  const version = '99.0.0'
  await publishAll(
    Array.from({ length: ROLLBACKS_MAX }, (_, patch) => ({ version, to: [earlierBuild(patch)] })),
  )
  const renewal = await signStatement({ version, exp: Math.ceil(Date.now() / 1_000) + 7_200 })
  expect((await publish(renewal)).code).toBe(0)
  const { rollbacks } = await offer()
  expect([rollbacks.length, rollbacks[0]]).toEqual([ROLLBACKS_MAX, renewal])
  expect((await publish(signStatement())).stderr).toContain('at most 16')

  await piko(`release withdraw ${version} --rollback`)
  const to = Array.from({ length: 60 }, (_, patch) => earlierBuild(patch))
  await publishAll([1, 2, 3, 4].map((major) => ({ version: `${major}0.0.0`, to })))
  expect((await publish(signStatement({ to }))).stderr).toContain('bytes in total')
})

test('a build stays taken back after its statement has expired', async () => {
  const { piko, sign, publish, offer, get, getRefusal, restoreWith } = await start()
  await publish(sign())
  await piko('rollout set canary --percent 100')
  // A node in this process has no bundle, so its archive stands for a served but unsigned program.
  const from = [FILES[0].sha256]
  expect((await publish(signStatement({ from }))).stderr).toContain('still has signatures')
  await restoreWith('release-rollback', signStatement({ from, exp: 1 }))
  await expect.poll(offer).toMatchObject({ percent: 0, rollbacks: [] })
  expect(await getRefusal()).toContain('was taken back')
  expect((await get(DOWNLOAD_PATH + ARCHIVE)).status).toBe(410)
  expect((await publish(sign())).stderr).toContain('has taken back this build')
  expect((await piko('rollout get canary')).stderr).toContain('taken back')
})

test('nothing installs a withdrawn version until a signature is published', async () => {
  const { piko, sign, publish, get, getRefusal, restoreWith } = await start()
  const getStatuses = async () =>
    Promise.all(
      ['checksums.txt', ARCHIVE].map(async (name) => (await get(DOWNLOAD_PATH + name)).status),
    )
  expect(await getRefusal()).toBeUndefined()
  expect((await piko('release withdraw 99.0.0')).stderr).toContain('has no signature')
  // The version has no signature the first time, and one the second time.
  for (let round = 0; round < 2; round++) {
    expect((await piko(`release withdraw ${VERSION}`)).stderr).toContain('install.sh refuses')
    await expect.poll(getRefusal).toMatch(/^1: .*withdrawn.*piko release publish/)
    expect(await getStatuses()).toEqual([410, 410])
    expect((await piko('release list')).stderr).toContain(`Withdrawn versions: ${VERSION}`)
    await publish(sign())
    await expect.poll(getStatuses).toEqual([200, 200])
  }
  await restoreWith('release-signature', sign({ exp: 1 }))
  expect(await getRefusal()).toBeUndefined()
  const [{ key }] = JSON.parse((await piko('release list --json')).stdout)
  expect((await piko(`release withdraw ${VERSION} --key ${key}`)).code).toBe(0)
  expect(await getRefusal()).toBeUndefined()
})

test('renewing a signature cannot drop its key rotation unnoticed', async () => {
  const { piko, sign, publish, restoreWith } = await start()
  await publish(sign({ pin_keys: 'a' }))
  await piko('rollout set canary --percent 100')
  expect((await publish(sign())).stderr).toContain('the same --pin-keys')
  await restoreWith('release-signature', sign({ pin_keys: 'a', exp: 1 }))
  expect((await piko('rollout get canary')).stderr).toContain('release sign --pin-keys')
  const { stderr } = await publish(sign())
  expect((await publish(sign({ pin_keys: 'a' }))).stderr).not.toContain('--pin-keys')
  expect(await publish(sign({ pin_keys: 'b' }))).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('had different --pin-keys'),
  })
  await piko(/"piko (release withdraw .*)"/.exec(stderr)[1])
  expect((await publish(sign())).code).toBe(0)
})

test('publishing warns if the bad release has retired the key of the statement', async () => {
  const { piko, sign, publish } = await start()
  for (const key of [KEY, makeReleaseKey()]) {
    await publish(sign({ pin_keys: createPublicKey(key).export({ type: 'spki', format: 'pem' }) }))
    expect((await publish(signStatement())).stderr.includes('retires the key')).toBe(key !== KEY)
    await piko(`release withdraw ${VERSION} --rollback`)
  }
})
