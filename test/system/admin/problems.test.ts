import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { metricOf, startMember, startNodeProcess } from '../../support/piko/cluster.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { TestReceiver } from '../../support/admin/webhook-receiver.ts'

/** The list of problems in each place that shows it. Failing stores: failing-stores.test.ts. */

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const GAUGE = 'piko_problem{code="invalid-rule"}'

const at = ({ addresses }) => `--server.url http://${formatHostPort(addresses.admin)}`

test('a problem appears in the API, CLI, metrics, log and webhooks, and clears once it is fixed', async () => {
  const receiver = await TestReceiver.start()
  // Storage keeps the rule from being reported as memory-only.
  const yaml = receiver.yaml(['problem.*'])
  const first = await startMember('n1', [SECRET, `--state-dir=${makeStateDir()}`], yaml)
  const joinFlag = `--cluster.join=${formatHostPort(first.addresses.gossip)}`
  const nodes = [
    first,
    await startMember('n2', [SECRET, joinFlag, `--state-dir=${makeStateDir()}`], yaml),
  ]
  await Promise.all(nodes.map(async ({ log }) => log.logged('node advertised an address', 2)))
  const [n1, n2] = nodes
  const api = new ApiClient(n1)
  const params = { name: 'old' }
  await api.get('putAccessRule', { params, body: { endpoint: 'a', allow: [] } })
  const { records } = await api.get('exportRecords', { body: {} })
  const record = records.find(({ kind }) => kind === 'access-rule')
  const invalid = { ...record, value: { ...record.value, endpoint: 'wiki, www' } }
  await api.get('importRecords', { body: { records: [invalid], overwrite: true } })

  await expect.poll(() => receiver.summary).toHaveLength(2)
  const { node_id: _, ...data } = (await new ApiClient(n2).get('listProblems')).problems[0]
  expect(data).toMatchObject({ code: 'invalid-rule', subject: 'old' })
  expect(receiver.events.find(({ subject }) => subject === 'n2').data).toEqual(data)
  const listed = await api.get('listProblems')
  expect(listed).toMatchObject({
    problems: [{ node_id: 'n1' }, { node_id: 'n2', ...data }],
    missing_nodes: [],
  })
  const status = await runPiko(`problem list --output json ${at(n1)}`)
  expect(JSON.parse(status.stdout)).toEqual(listed.problems)
  expect((await runPiko(`problem list --output table ${at(n1)}`)).stdout).toContain(data.remedy)
  const doctor = await runPiko(`server doctor ${at(n1)}`)
  expect([doctor.code, doctor.stdout]).toEqual([1, expect.stringContaining(`n1, n2: ${data.text}`)])
  expect(await metricOf(n2, GAUGE)).toBe(1)

  await api.get('deleteAccessRule', { params })
  await expect.poll(() => receiver.summary).toHaveLength(4)
  for (const { id, log } of nodes) {
    const own = receiver.summary.filter((line) => line.endsWith(id))
    expect(own).toEqual([`problem.raised ${id}`, `problem.cleared ${id}`])
    await log.entry('problem raised', ({ code }) => code === 'invalid-rule')
    await log.entry('problem cleared', ({ code }) => code === 'invalid-rule')
  }
  expect(await api.get('listProblems')).toEqual({ problems: [], missing_nodes: [] })
  expect(await metricOf(n2, GAUGE)).toBe(0)
  expect((await runPiko(`server doctor ${at(n1)}`)).code).toBe(0)
})

test('a key file that fails to reload raises a problem until it is valid again', async () => {
  const key = join(mkdtempSync(join(tmpdir(), 'piko-problems-')), 'key')
  onTestFinished(() => rmSync(dirname(key), { recursive: true }))
  writeFileSync(key, 'k'.repeat(32))
  const node = await startNodeProcess('n1', [`--proxy.auth.hmac-secret-key-file=${key}`])
  const codes = async () => {
    const response = await fetch(`http://${formatHostPort(node.admin)}/api/v1/problems`)
    return (await response.json()).problems.map(({ code }) => code)
  }
  writeFileSync(key, '')
  await expect.poll(codes).toEqual(['config-not-reloaded'])
  writeFileSync(key, 'l'.repeat(32))
  await expect.poll(codes).toEqual([])
})

test('the problem list reports an unreachable node as missing, but not a node that left gracefully', async () => {
  const n1 = await startMember('n1')
  const joins = `--cluster.join=${formatHostPort(n1.addresses.gossip)}`
  const victim = await startNodeProcess('victim', [joins])
  const leaver = await startMember('leaver', [joins])
  await n1.log.logged('node advertised an address', 4)
  await leaver.stop()
  await victim.program.stop('SIGKILL')
  await n1.log.entry('node unreachable', (fields) => fields['node-id'] === 'victim')
  const { missing_nodes: missing } = await new ApiClient(n1).get('listProblems')
  expect(missing).toMatchObject([{ id: 'victim' }])
  expect((await runPiko(`problem list ${at(n1)}`)).stderr).toContain(
    'results from node victim are missing',
  )
})
