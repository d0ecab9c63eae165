import { createSecretKey } from 'node:crypto'
import { cpSync, mkdtempSync, readFileSync, writeFileSync, readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { formatHostPort } from '../../src/std/host-port.ts'
import { ApiClient } from '../support/api-client.ts'
import { startMember } from '../support/cluster.ts'
import { knock } from '../support/knock.ts'
import { startServer } from '../support/piko.ts'
import { makeSigningKey, signToken, type SigningKey } from '../support/token-keys.ts'

/** Nodes that start on the `state_dir` of another release. */

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const ACME_SECRET = 'a-key-of-the-tenant-acme-for-tests-only-01'
const acme: SigningKey = {
  algorithm: 'HS256',
  verifier: ACME_SECRET,
  privateKey: createSecretKey(ACME_SECRET, 'utf8'),
}

interface Saved {
  readonly savedAtMs: number
  readonly records: readonly object[]
}

const newFolder = () => mkdtempSync(join(tmpdir(), 'piko-state-'))
const recordsIn = (folder: string) => join(folder, 'records.json')
const savedIn = (folder: string) => JSON.parse(readFileSync(recordsIn(folder), 'utf8')) as Saved

/** Starts a node on a copy of a format, at the time of its last save: records and usage expire. */
async function openFormat(format: number, flags: readonly string[] = []) {
  const folder = newFolder()
  cpSync(`test/state-formats/${format}`, folder, { recursive: true })
  const saved = savedIn(folder)
  vi.setSystemTime(saved.savedAtMs)
  onTestFinished(() => void vi.useRealTimers())
  return { folder, saved, node: await startServer([`--state-dir=${folder}`, ...flags]) }
}

test('a directory of format 1 opens whole, and stays one of format 1', async () => {
  const { folder, saved, node } = await openFormat(1)
  const api = new ApiClient(node)
  expect(await api.get('listTenants')).toMatchObject({
    tenants: [{ id: 'acme', domains: ['acme.example.com'], limits: { connections: 5 } }],
  })
  expect(await api.get('listRevocations')).toMatchObject({
    revocations: [{ id: 'jti:stolen' }, { id: 'acme/sub:lost-device' }],
  })
  expect(await api.get('listBlocks')).toMatchObject({
    blocks: [{ endpoint_id: 'shop', reason: 'abuse' }],
  })
  expect(await api.get('listCaptures')).toMatchObject({ captures: [{ endpoint_id: 'wiki' }] })
  expect(await api.get('listShares')).toMatchObject({ shares: [{ weight: 7 }] })
  expect(await api.get('getUsage')).toMatchObject({
    endpoints: [{ tenant_id: 'acme', endpoint_id: 'orders', requests: 3 }],
  })
  await node.stop()
  expect(savedIn(folder)).toEqual({ ...saved, format: 1, history: { sinceMs: 0 } })
})

test('a directory of format 2 opens whole, and is one of format 1 after a stop', async () => {
  const { folder, node } = await openFormat(2)
  const api = new ApiClient(node)
  expect(await api.get('listRevocations')).toMatchObject({ revocations: [{ id: 'jti:stolen' }] })
  expect(await api.get('listBlocks')).toMatchObject({ blocks: [{ endpoint_id: 'shop' }] })
  await node.stop()
  expect(savedIn(folder)).toMatchObject({ format: 1, records: { length: 3 } })
  expect(readdirSync(folder)).not.toContain('records.log')
})

test('tokens that a directory of format 1 has revoked are refused', async () => {
  const operator = makeSigningKey('HS256')
  const { node } = await openFormat(1, [`--upstream.auth.hmac-secret-key=${operator.verifier}`])
  const outcome = async (token: string, tenantId = '') => {
    const fields = { authorization: `Bearer ${token}`, 'x-piko-tenant-id': tenantId }
    const listener = { path: '/piko/v1/upstream/orders', upgrade: true, fields }
    const { status, body } = await knock(node.addresses.upstream, listener)
    return `${status} ${body}`
  }
  const revoked = /^401 .*revoked token/
  expect(await outcome(await signToken(operator, { jti: 'stolen' }))).toMatch(revoked)
  expect(await outcome(await signToken(operator, { jti: 'other' }))).toBe('101 ')
  expect(await outcome(await signToken(acme, { sub: 'lost-device' }), 'acme')).toMatch(revoked)
  expect(await outcome(await signToken(acme, { sub: 'other' }), 'acme')).toBe('101 ')
})

test('a record of a later release reaches the file of a node that joins', async () => {
  const [first, second] = [newFolder(), newFolder()]
  const records = [{ kind: 'certificate', key: 'shop', counter: 1, nodeId: 'n9', value: { a: 1 } }]
  writeFileSync(recordsIn(first), JSON.stringify({ format: 1, savedAtMs: Date.now(), records }))
  const { addresses } = await startMember('n1', [SECRET, `--state-dir=${first}`])
  const joining = `--cluster.join=${formatHostPort(addresses.gossip)}`
  const node = await startMember('n2', [SECRET, `--state-dir=${second}`, joining])
  await node.stop()
  expect([savedIn(first).records, savedIn(second).records]).toEqual([records, records])
})
