import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { startMember } from '../../support/piko/cluster.ts'
import { startProductionServer } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

/** A node without `state_dir` or `state_url` never confirms a change that a restart would undo. */

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const SET_RULE = 'rule set wiki --endpoint wiki --allow public'

test('records that are meant to last are refused, and the error names state_dir', async () => {
  const node = await startProductionServer(['--proxy.tcp-port-range=20000-20999'])
  for (const command of [
    SET_RULE,
    'tenant create acme',
    'service create db --via site --target 10.0.0.7:5432',
    'port open db',
  ]) {
    const { code, stderr } = await runPiko(`${command} ${atNode(node)}`)
    expect([code, stderr]).toEqual([1, expect.stringMatching(/nothing was changed.*state_dir/)])
  }
  const api = new ApiClient(node)
  expect(await api.call('importRecords', { body: { records: [] } })).toMatchObject({ status: 409 })
  expect(await api.get('exportRecords', { body: {} })).toMatchObject({ records: [] })
})

test('a revocation or block applies, but is not reported as a success', async () => {
  const node = await startProductionServer()
  const run = async (line) => runPiko(`${line} ${atNode(node)}`)
  for (const [command, list, undo] of [
    ['token revoke --sub alice', 'token list', 'token restore sub:alice'],
    ['endpoint block alice', 'endpoint list --blocked', 'endpoint unblock alice'],
  ]) {
    expect(await run(command)).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/in effect, but not saved.*state_dir/),
    })
    expect((await run(list)).stdout).toContain('alice')
    expect(await run(undo)).toMatchObject({ code: 0 })
  }
})

test('a capture needs no storage', async () => {
  const node = await startProductionServer()
  expect(await runPiko(`capture start web ${atNode(node)}`)).toMatchObject({ code: 0 })
})

test("another node's disk is enough", async () => {
  const node = await startProductionServer([SECRET])
  const join = `--cluster.join=${formatHostPort(node.addresses.gossip)}`
  await startMember('n2', [SECRET, join, `--state-dir=${makeStateDir()}`])
  await expect.poll(async () => (await runPiko(`${SET_RULE} ${atNode(node)}`)).code).toBe(0)
})
