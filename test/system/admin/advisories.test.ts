import { once } from 'node:events'
import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { metricOf, startMember, startNodeProcess } from '../../support/piko/cluster.ts'
import { startProductionServer } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { startServing } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const key = makeSigningKey('HS256')

const at = ({ addresses }) => `--server.url http://${formatHostPort(addresses.admin)}`
const listProblems = async (node) => (await new ApiClient(node).get('listProblems')).problems

/** Checks that the advisory is shown, but not where alert rules or an older doctor would fail. */
async function expectAdvisory(node, code: string) {
  const doctor = await runPiko(`server doctor ${at(node)}`)
  expect([doctor.code, doctor.stdout]).toEqual([0, expect.stringContaining(code)])
  expect(await metricOf(node, `piko_advisory{code="${code}"}`)).toBe(1)
  const admin = `http://${formatHostPort(node.addresses.admin)}`
  expect(await (await fetch(`${admin}/metrics`)).text()).not.toMatch(/^piko_problem.* 1$/m)
  expect(await (await fetch(`${admin}/status/node`)).json()).toMatchObject({ problems: [] })
}

test('tenants that share a key are reported, and the remedy isolates them', async () => {
  const node = await startMember('n1', [`--upstream.auth.hmac-secret-key=${key.verifier}`])
  const create = async (id: string) =>
    (await runPiko(`tenant create ${id} --auth.hmac-secret-key ${key.verifier} ${at(node)}`)).stderr
  expect(await create('acme')).toContain('"acme" shares a key with upstream.auth')
  const warning = await create('globex')
  expect(warning).toContain('shares a key with another tenant, upstream.auth')
  expect(warning).not.toContain('acme')
  const [{ subject, remedy }] = await listProblems(node)
  expect(subject).toBe('tenants acme, globex and upstream.auth')
  await expectAdvisory(node, 'tenant-key-shared')

  const listen = async (tenantId: string, claim?: string) => {
    const token = await signToken(key, { piko: { tenant_id: claim } })
    const url = `http://127.0.0.1:${node.addresses.upstream.port}`
    return startServing(url, () => new Response(), { tenantId, token, tunnels: 1 })
  }
  const intruderFailed = once(await listen('globex'), 'error')
  const named = await listen('globex', 'globex')
  const errors: unknown[] = []
  named.on('error', (error) => errors.push(error))
  const [, command] = /"piko (tenant update [^"]+)"/.exec(remedy)
  for (const id of ['acme', 'globex']) {
    const { code, stderr } = await runPiko(`${command.replace('<tenant>', id)} ${at(node)}`)
    expect([code, stderr]).toEqual([0, expect.not.stringContaining('shares a key')])
  }
  expect(await listProblems(node)).toEqual([])
  await expect(listen('globex', 'acme')).rejects.toThrow('401: unknown tenant')
  expect(await intruderFailed).toMatchObject([{ message: '401: unknown tenant' }])
  await listen('globex', 'globex')
  expect(errors).toEqual([])
})

test('restrictions that exist only in memory are reported until a node can store them', async () => {
  const node = await startProductionServer([SECRET, '--cluster.node-id=n1'])
  expect(await listProblems(node)).toEqual([])
  for (const command of ['token revoke --sub a', 'endpoint block a --for 1h'])
    expect(await runPiko(`${command} ${at(node)}`)).toMatchObject({ code: 1 })
  expect(await listProblems(node)).toMatchObject([
    { text: expect.stringContaining('(blocks: 1, revocations: 1)') },
  ])
  await expectAdvisory(node, 'memory-only')

  const join = `--cluster.join=${formatHostPort(node.addresses.gossip)}`
  await startMember('n2', [SECRET, join, `--state-dir=${makeStateDir()}`])
  await expect.poll(async () => listProblems(node)).toEqual([])
})

test('a development node does not report what it keeps in memory', async () => {
  const { admin } = await startNodeProcess('n1', ['--dev'])
  const node = { addresses: { admin } }
  expect(await runPiko(`token revoke --sub a ${at(node)}`)).toMatchObject({ code: 0 })
  expect(await listProblems(node)).toEqual([])
})
