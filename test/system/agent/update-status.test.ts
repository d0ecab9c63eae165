import { createSecretKey } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { VERSION } from '#std/version.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { secondsFromNow, signToken } from '../../support/auth/token-keys.ts'
import { startNodeProcess } from '../../support/piko/cluster.ts'
import { makeJoinKey, startEnrollingNode, UPSTREAM_SECRET } from '../../support/piko/enrollment.ts'
import { startServer } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { listenOn } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { FAILURE, startUpdatingAgent, STATUS, UPDATED } from '../../support/piko/updating-agent.ts'
import { eventually } from '../../support/runner/eventually.ts'

/** Agents report the updater's status file to real nodes. */

const FAILED = {
  ...UPDATED,
  failure: FAILURE,
  on_probation: true,
  check_error: '403',
  failed_checks: 2,
  rollback_error: 'disk full',
}

const toUrl = ({ port }) => `http://127.0.0.1:${port}`

async function expectUpdate(api, update) {
  await eventually(async () => {
    expect((await api.get('getAgent', { params: { name: 'pump-1' } })).update).toEqual(update)
  })
}

test('a device with tunnels to several processes counts once, and reports changes without reconnecting', async () => {
  const node = await startServer()
  const api = new ApiClient(node)
  const joinFlag = `--cluster.join=127.0.0.1:${node.addresses.gossip.port}`
  const other = await startNodeProcess('other', [joinFlag, '--workers=2'])
  const flags = [`--connect.url=${toUrl(other.upstream)}`, '--workers=2', '--connect.tunnels=1']
  const agent = startUpdatingAgent('pump-1', flags)
  const listTunnels = async () => (await api.get('listTunnels')).tunnels.map(({ id }) => id)
  await eventually(async () => expect(await listTunnels()).toHaveLength(2))
  await listenOn('wiki', { url: toUrl(node.addresses.upstream), name: 'pump-1', tunnels: 1 })
  const tunnels = await listTunnels()

  for (const status of [STATUS, FAILED]) {
    agent.report(status)
    await expectUpdate(api, status)
  }
  agent.report({ group: 7 })
  await agent.program.line(/failed to read the update status/)
  const device = async (...args) => {
    const url = `--server.url=${toUrl(node.addresses.admin)}`
    return (await runPiko(['device', ...args, url, '--output=table'])).stdout
  }
  expect(await device('versions')).toMatch(/FAILED\n\S+ +canary +1 +0 +1\n$/)
  expect(await device('list', '--search=update-failed')).toMatch(/canary +9.0.0 \(not-connected\)/)
  expect(await device('get', 'pump-1')).toContain(FAILURE.message)

  rmSync(agent.path)
  await expectUpdate(api, undefined)
  expect(await listTunnels()).toEqual(tunnels)
})

test('an offline enrolled device keeps its failure across a node restart, until it is revoked', async () => {
  const flags = [`--state-dir=${makeStateDir()}`]
  const before = await startEnrollingNode('n1', flags)
  const joinKey = `--connect.join-key=${await makeJoinKey(before)}`
  const agentFlags = [`--connect.url=${before.url}`, joinKey, `--state-dir=${makeStateDir()}`]
  const agent = startUpdatingAgent('pump-1', agentFlags, FAILED)
  await expectUpdate(before.api, FAILED)
  await agent.program.stop('SIGKILL')
  await before.stop()

  const { api } = await startEnrollingNode('n1', flags)
  expect((await api.get('listAgentVersions')).versions).toEqual([
    { version: VERSION, group: 'canary', online: 0, offline: 1, failed: 1 },
  ])
  expect(await api.get('listAgentVersions', { query: { tenant: 'acme' } })).toMatchObject({
    total: 0,
  })
  await api.get('removeAgent', { params: { name: 'pump-1' } })
  expect(await api.get('listAgentVersions')).toMatchObject({ total: 0 })
})

test('a tunnel that reports a status still renews its token', async () => {
  const node = await startEnrollingNode()
  const key = { algorithm: 'HS256', privateKey: createSecretKey(UPSTREAM_SECRET, 'utf8') }
  const tokenFile = join(makeStateDir(), 'token')
  const writeToken = async (seconds) =>
    writeFileSync(tokenFile, await signToken(key, { exp: secondsFromNow(seconds) }))
  await writeToken(8)
  const flags = [`--connect.url=${node.url}`, `--connect.token-file=${tokenFile}`]
  const agent = startUpdatingAgent('pump-1', flags, STATUS)
  await node.log.logged('upstream connected')
  await writeToken(3_600)
  await node.log.logged('upstream token renewed')
  agent.report(FAILED)
  await expectUpdate(node.api, FAILED)
  expect(await node.api.get('listAgentVersions')).toMatchObject({ versions: [{ online: 1 }] })
})
