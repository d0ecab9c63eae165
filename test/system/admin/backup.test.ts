import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { openBackup, sealBackup } from '../../support/admin/backup-file.ts'
import { type ClusterMember, startCluster } from '../../support/piko/cluster.ts'
import {
  enrollAt,
  makeJoinKey,
  outcomeOf,
  startEnrollingNode,
} from '../../support/piko/enrollment.ts'
import { type RunningServer, startServer } from '../../support/piko/piko.ts'
import { listenOn } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

/** `piko backup create` and `restore`, against real nodes. */

const PASSPHRASE = 'correct horse battery staple'
const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const TENANT_KEY = 'the-key-of-the-tenant-with-32-bytes'
const NOTHING = { restored: 0, unchanged: 0, changed_since: 0, deleted_since: 0, expired: 0 }

async function piko(node: RunningServer, line: string, passphrase = PASSPHRASE) {
  const env = { PIKO_BACKUP_PASSPHRASE: passphrase }
  const { code, stdout, stderr } = await runPiko(`${line} ${atNode(node)} --output json`, { env })
  return { code, stderr, result: stdout === '' ? undefined : (JSON.parse(stdout) as unknown) }
}

const newFile = () => join(makeStateDir(), 'piko.backup')

async function backupOf(records: readonly object[]): Promise<string> {
  const file = newFile()
  writeFileSync(file, await sealBackup(records, PASSPHRASE))
  return file
}

function recordOf(kind: string, key: string, more: object = {}) {
  return { kind, key, counter: 1, nodeId: 'n0', value: { sinceMs: 1 }, ...more }
}

/** The few records of a node, by its API: a file costs two runs of scrypt. */
async function recordsOf(node: RunningServer): Promise<object[]> {
  const { records, next } = await new ApiClient(node).get('exportRecords', { body: {} })
  expect(next).toBeUndefined()
  return records
}

async function exported(node: RunningServer): Promise<object[]> {
  const file = newFile()
  expect(await piko(node, `backup create ${file}`)).toMatchObject({ code: 0, stderr: '' })
  return openBackup(readFileSync(file), PASSPHRASE)
}

test('importing a backup restores its records on every node of a new cluster', async () => {
  const old = await startServer()
  const tenant = { id: 'acme', auth: { hmac_secret_key: TENANT_KEY } }
  await new ApiClient(old).get('createTenant', { body: tenant })
  for (const line of [
    'token revoke --sub a',
    'endpoint block shop',
    'endpoint block gone',
    'endpoint unblock gone',
  ]) {
    await piko(old, line)
  }
  const [file, passphraseFile] = [newFile(), newFile()]
  writeFileSync(passphraseFile, `${PASSPHRASE}\n`)
  const made = await piko(old, `backup create ${file} --passphrase-file ${passphraseFile}`, 'other')
  expect(made).toEqual({ code: 0, stderr: '', result: { file, records: 3 } })
  expect(statSync(file).mode & 0o777).toBe(0o600)
  expect(readFileSync(file).includes(TENANT_KEY)).toBe(false)

  const [n1, n2] = (await startCluster(2, { flags: [SECRET] })) as [ClusterMember, ClusterMember]
  const { result, stderr } = await piko(n1, `backup restore ${file}`)
  expect(result).toEqual({ ...NOTHING, restored: 3, durable: false })
  expect(stderr).toContain('has not saved this change to disk')
  const api = new ApiClient(n2)
  expect(await api.get('getTenant', { params: { id: 'acme' } })).toMatchObject({ keys: ['hmac'] })
  expect(await api.get('listRevocations')).toMatchObject({ revocations: [{ id: 'sub:a' }] })
  expect(await recordsOf(n2)).toEqual(await recordsOf(old))
})

test('an import keeps changes and deletions made since the backup, unless --overwrite is given', async () => {
  const flags = ['--state-dir', makeStateDir()]
  const node = await startServer(flags)
  for (const id of ['same', 'changed', 'deleted']) await piko(node, `endpoint block ${id}`)
  const before = await recordsOf(node)
  const file = await backupOf([
    ...before,
    recordOf('block', 'over', { expiresAtMs: 2, keptUntilMs: 2 }),
  ])
  for (const line of [
    'endpoint block changed --reason later',
    'endpoint unblock deleted',
    'endpoint block new',
  ]) {
    await piko(node, line)
  }
  const after = await recordsOf(node)
  expect(await piko(node, `backup restore ${file}`)).toMatchObject({
    stderr: expect.stringContaining('--overwrite restores them'),
    result: { restored: 0, unchanged: 1, changed_since: 1, deleted_since: 1, expired: 1 },
  })
  expect(await recordsOf(node)).toEqual(after)

  expect(await piko(node, `backup restore ${file} --overwrite`)).toEqual({
    code: 0,
    stderr: expect.stringMatching(/^piko: warning: .* may have been restored;.*\n$/),
    result: { ...NOTHING, restored: 2, unchanged: 1, expired: 1, durable: true },
  })
  await node.stop()
  const restored = await recordsOf(await startServer(flags))
  const keys = ['changed', 'deleted', 'new', 'same']
  expect(restored).toMatchObject(keys.map((key) => ({ key })))
  expect(JSON.stringify(restored)).not.toContain('later')
})

test('thousands of records, maximum-size records and unknown kinds survive an import and export', async () => {
  const value = { text: 'x'.repeat(65_536 - '{"text":""}'.length) }
  const records = [
    ...Array.from({ length: 20 }, (_, index) => recordOf('later', `${100 + index}`, { value })),
    ...Array.from({ length: 2_500 }, (_, index) => recordOf('revocation', `jti:${1e4 + index}`)),
  ]
  const node = await startServer()
  expect(await piko(node, `backup restore ${await backupOf(records)}`)).toMatchObject({
    stderr: expect.stringContaining(
      'records of kind later, which the node does not recognize; they were stored anyway',
    ),
    result: { restored: records.length },
  })
  expect(await exported(node)).toEqual(records)
})

test('a paginated export returns each record exactly once, despite concurrent writes and alternating nodes', async () => {
  const apis = (await startCluster(2, { flags: [SECRET] })).map((node) => new ApiClient(node))
  const value = { text: 'x'.repeat(60_000) }
  const write = async (keys, counter = 1) => {
    const records = keys.map((key) => recordOf('later', key, { value, counter }))
    await apis[0].get('importRecords', { body: { records } })
  }
  const lasting = Array.from({ length: 40 }, (_, index) => `${100 + 2 * index}`)
  for (let at = 0; at < 40; at += 8) await write(lasting.slice(at, at + 8))
  for (const id of ['a', 'b']) await apis[0].get('blockEndpoint', { params: { id } })
  // Both nodes have sorted their records for an earlier export, when these were different.
  for (const api of apis) await api.get('exportRecords')
  await apis[1].get('unblockEndpoint', { params: { id: 'a' } })
  await write(['101', '151', '999'])
  const keys = []
  let [cursor, pages] = [undefined, 0]
  do {
    const page = await apis[pages++ % 2].get('exportRecords', { body: { cursor } })
    keys.push(...page.records.map(({ key }) => key))
    cursor = page.next
    await write([`0${pages}`, '100', '178'], 1 + pages)
  } while (cursor !== undefined)
  expect(pages).toBe(3)
  expect(keys).toEqual(['b', ...[...lasting, '101', '151', '999'].toSorted()])
})

test('restoring a backup closes the tunnels of removed agents, and importing an older backup warns that removed agents may have been restored', async () => {
  const node = await startEnrollingNode()
  const [joinKey, stateDir] = [await makeJoinKey(node), makeStateDir()]
  const token = enrollAt(node.url, 'pump-1', joinKey, stateDir)
  await token()
  const [before, after] = [newFile(), newFile()]
  await piko(node, `backup create ${before}`)
  await node.api.get('removeAgent', { params: { name: 'pump-1' } })
  await piko(node, `backup create ${after}`)
  expect((await piko(node, `backup restore ${before}`)).stderr).not.toContain(
    'may have been restored',
  )
  expect(await outcomeOf(enrollAt(node.url, 'pump-1', '', stateDir))).toMatch('removed')

  const fresh = await startEnrollingNode()
  expect((await piko(fresh, `backup restore ${before}`)).stderr).toContain('may have been restored')
  await listenOn('pump-1', { url: fresh.url, token: enrollAt(fresh.url, 'pump-1', '', stateDir) })
  await piko(fresh, `backup restore ${after}`)
  await fresh.log.logged('upstream disconnected')
})

test('a failed export leaves no file behind', async () => {
  const node = await startServer()
  await node.stop()
  const file = newFile()
  expect(await piko(node, `backup create ${file}`)).toMatchObject({ code: 1 })
  expect(readdirSync(dirname(file))).toEqual([])
})

test('an import with a wrong passphrase or a corrupt file changes nothing', async () => {
  const node = await startServer()
  const file = await backupOf([recordOf('block', 'shop')])
  const failure = (reason: string) => ({
    code: 1,
    stderr: `piko: failed to import ${file}: ${reason}; nothing was changed\n`,
  })
  const line = `backup restore ${file}`
  expect(await piko(node, line, 'wrong')).toEqual(failure('the passphrase is wrong'))
  writeFileSync(file, readFileSync(file).subarray(0, -1))
  expect(await piko(node, line)).toEqual(failure('the file is damaged or incomplete'))
  expect(await recordsOf(node)).toEqual([])
})

test('an export requires a passphrase of at least 12 characters, rejects --passphrase, and never overwrites a file', async () => {
  const node = await startServer()
  const file = newFile()
  const line = `backup create ${file}`
  const refused = (text: string) => ({ code: 2, stderr: expect.stringContaining(text) })
  expect(await piko(node, line, '')).toEqual(refused('a passphrase is required'))
  expect(await piko(node, line, 'x'.repeat(11))).toEqual(refused('at least 12 characters'))
  expect(await piko(node, `${line} --passphrase=twelve-letters`)).toEqual(refused('--passphrase'))
  expect(existsSync(file)).toBe(false)
  expect(await piko(node, line, 'x'.repeat(12))).toMatchObject({ code: 0 })
  expect(await piko(node, line)).toEqual(refused('already exists and will not be overwritten'))
})

test('export and import need the write scope, and are audited', async () => {
  const key = makeSigningKey('HS256')
  const node = await startServer([`--admin.auth.hmac-secret-key=${key.verifier}`])
  const reader = await signToken(key, { piko: { admin: 'read' } })
  const writer = await signToken(key, { piko: { admin: 'write' } })
  const file = newFile()
  for (const [word, operation] of [
    ['create', 'exportRecords'],
    ['restore', 'importRecords'],
  ]) {
    const { stderr } = await piko(node, `backup ${word} ${file} --token ${reader}`)
    expect(stderr).toContain('this token is read-only')
    expect(await piko(node, `backup ${word} ${file} --token ${writer}`)).toMatchObject({ code: 0 })
    await node.log.entry(
      'admin action',
      (fields) => fields['operation'] === operation && fields['outcome'] === 'done',
    )
  }
})

test.each([
  [100, 'cannot be stored: it is nested more than 64'],
  [101, 'the body is nested more than 100'],
  [100_000, 'the body is nested more than 100'],
])('an import that is nested %i levels deep gets a 400', async (depth, error) => {
  const { addresses } = await startServer()
  // The body, its list, the record and its value are four levels.
  const nested = '['.repeat(depth - 4) + ']'.repeat(depth - 4)
  const json = JSON.stringify({ records: [recordOf('later', 'a', { value: { deep: 0 } })] })
  const response = await fetch(`http://127.0.0.1:${addresses.admin.port}/api/v1/records/import`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: json.replace('"deep":0', `"deep":${nested}`),
  })
  expect([response.status, await response.text()]).toEqual([400, expect.stringContaining(error)])
})

test.each([
  [400, { value: { sinceMs: 'never' } }],
  [400, { value: undefined, keptUntilMs: 9e12 }],
  [413, { value: { sinceMs: 1, reason: 'x'.repeat(65_536) } }],
])('an import batch with an invalid record gets %i and changes nothing', async (status, wrong) => {
  const node = await startServer()
  const body = { records: [recordOf('block', 'a'), recordOf('block', 'b', wrong)] }
  expect(await new ApiClient(node).call('importRecords', { body })).toMatchObject({ status })
  expect(await recordsOf(node)).toEqual([])
})

test('an import stops with an error when a record kind reaches its limit', async () => {
  const node = await startServer()
  const value = { id: 'c', sinceMs: 1, untilMs: 2 }
  const records = Array.from({ length: 10_001 }, (_, at) => recordOf('capture', `${at}`, { value }))
  const { code, stderr } = await piko(node, `backup restore ${await backupOf(records)}`)
  expect(stderr).toContain('(10000 of 10001 imported): the cluster has no room for another capture')
  expect(code).toBe(1)
})

test('an imported record with the maximum version counter does not block later writes', async () => {
  const flags = ['--state-dir', makeStateDir()]
  const node = await startServer(flags)
  const file = await backupOf([recordOf('block', 'shop', { counter: Number.MAX_SAFE_INTEGER })])
  expect(await piko(node, `backup restore ${file}`)).toMatchObject({ result: { restored: 1 } })
  await piko(node, 'endpoint unblock shop')
  await node.stop()
  expect(await recordsOf(await startServer(flags))).toEqual([])
})

test('a cluster without cluster.secret rejects imports', async () => {
  const [node] = (await startCluster(2)) as [ClusterMember]
  const { stderr } = await piko(
    node,
    `backup restore ${await backupOf([recordOf('block', 'shop')])}`,
  )
  expect(stderr).toContain('the same cluster.secret')
})
