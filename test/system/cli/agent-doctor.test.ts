import { readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import {
  enrollAt,
  makeJoinKey,
  outcomeOf,
  startEnrollingNode,
} from '../../support/piko/enrollment.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { startServer } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

/** `piko doctor` with the files of enrolled agents and of networks. */

const PUMP = { params: { name: 'pump-1' } }

/** Resolves with a line for each check: `ok enrollment: enrolled as pump-1`. */
async function doctor(settings, args = []) {
  const path = join(makeStateDir(), 'agent.yaml')
  writeFileSync(path, JSON.stringify(settings))
  const argv = ['doctor', ...args, '--config.path', path, '--output', 'json']
  const { stdout, stderr } = await runPiko(argv)
  if (stdout === '') return stderr
  const { checks } = JSON.parse(stdout)
  return checks.map(({ status, check, detail }) => `${status} ${check}: ${detail}`).join('\n')
}

const filesOf = (folder) =>
  readdirSync(folder).map((name) => [name, statSync(join(folder, name)).mtimeMs])

const waits = async (enrollment) =>
  eventually(async () => expect(enrollment()).rejects.toThrow('waits for the approval'))

test('piko doctor reports each enrollment state of an agent, without changing any state', async () => {
  const node = await startEnrollingNode()
  const { api, url } = node
  const joinKey = await makeJoinKey(node, { approve: true, reenroll: 'approve', uses: 5 })
  const stateDir = makeStateDir()
  const examine = async (folder = stateDir, endpointIds = ['pump-1']) => {
    const state = async () => [
      filesOf(folder),
      await api.get('listJoinKeys'),
      await api.get('listAgents'),
    ]
    const before = await state()
    const listeners = endpointIds.map((id) => ({
      endpoint_id: id,
      protocol: 'network',
      allow: ['127.0.0.1:1'],
    }))
    const connect = { url, join_key: joinKey }
    const lines = await doctor({ listeners, connect, state_dir: folder, workers: 2 })
    expect(await state()).toEqual(before)
    return lines
  }
  expect(await examine()).toMatch(/error enrollment: not enrolled: .* no private key/)
  const enrollment = enrollAt(url, 'pump-1', joinKey, stateDir)
  expect(await examine()).toContain('error enrollment: not enrolled: the cluster does not know')
  await waits(enrollment)
  expect(await examine()).toMatch(/error enrollment: waiting: .* it is new; its key fingerprint/)

  await api.get('approveAgent', PUMP)
  expect(await examine()).toMatch(/ok enrollment: enrolled as pump-1\nok token.*\nok tunnel/)
  expect(await examine(stateDir, ['pump-1', 'shop'])).toMatch(/error token: .*not permitted/)
  expect(node.log.count('upstream connected')).toBe(0)

  const reimaged = makeStateDir()
  await waits(enrollAt(url, 'pump-1', joinKey, reimaged))
  expect(await examine(reimaged)).toMatch(/error enrollment: waiting: .* it is reimaged/)
  await api.get('approveAgent', PUMP)
  await outcomeOf(enrollAt(url, 'pump-1', '', reimaged))
  await api.get('removeAgent', PUMP)
  expect(await examine(reimaged)).toContain('error enrollment: removed')
  await api.get('clearAgent', PUMP)
  expect(await examine(reimaged)).toContain('error enrollment: not enrolled any more')
})

test('piko doctor reports that an agent whose record the cluster has lost needs approval, but does not add it to the pending list', async () => {
  const [before, { url, api }] = await Promise.all([startEnrollingNode(), startEnrollingNode('n2')])
  const stateDir = makeStateDir()
  await enrollAt(before.url, 'pump-1', await makeJoinKey(before), stateDir)()
  await makeJoinKey({ api })
  const settings = { allow: ['127.0.0.1:1'], connect: { url }, state_dir: stateDir }
  expect(await doctor(settings, ['pump-1'])).toContain('not enrolled any more')
  expect(await api.get('listAgents')).toMatchObject({ total: 0 })
  await waits(enrollAt(url, '', '', stateDir))
  rmSync(join(stateDir, 'agent.name'))
  expect(await doctor(settings, ['pump-1'])).toMatch(/waiting: .* has forgotten it/)
})

test('piko doctor dials a target only if the allowlist permits it', async () => {
  const url = `http://127.0.0.1:${(await startServer()).addresses.upstream.port}`
  const [open, other, closed] = await Promise.all([1, 2, 3].map(async () => RawService.start()))
  onTestFinished(async () => void (await Promise.all([open.close(), other.close()])))
  await closed.close()
  const allow = [open, closed].map(({ port }) => `127.0.0.1:${port}`)
  const examine = async (target, args = ['site']) =>
    doctor({ allow, connect: { url } }, [...args, '--target', target])
  expect(await examine(`localhost:${open.port}`)).toMatch(/ok target: site .* to 127.0.0.1/)
  expect(await examine(`127.0.0.1:${closed.port}`)).toMatch(/error target: .*target is unreachable/)
  expect(await examine(`127.0.0.1:${other.port}`)).toContain(
    'error target: the allowlist does not permit',
  )
  expect(await examine('10.7:22')).toContain('invalid target')
  expect(await examine(allow[0], ['shop', '1'])).toContain('--target requires a network')
  expect(await doctor({ connect: { url } }, ['site'])).toContain('<addr> is missing')
})
