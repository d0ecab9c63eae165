import { describe, expect, test } from 'vitest'
import {
  AGENT_REMOVAL_RECORD,
  getAgentRecord,
  removalKey,
} from '#server/features/agents/agent-record.ts'
import { formatHostPort } from '#std/host-port.ts'
import { releases } from '../releases/releases.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { startNodeProcess } from '../support/piko/cluster.ts'
import {
  enrollAt,
  ENROLLING,
  makeJoinKey,
  outcomeOf,
  startEnrollingNode,
} from '../support/piko/enrollment.ts'
import { eventually } from '../support/runner/eventually.ts'
import { buildRelease, whyNoPreviousRelease } from '../support/piko/previous-release.ts'
import { atNode, runPiko } from '../support/piko/run-piko.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { ONLY_IN_TEST_ALL, skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** Enrollment and agent updates in a cluster that has a 0.3.0 node. */

skipTestsIf(whyNoPreviousRelease())

const PUMP = { params: { name: 'pump-1' } }

const buildOldRelease = async () =>
  buildRelease(releases().find(({ version }) => version === '0.3.0').commit)

test('agent updates are rejected while a 0.3.0 node is in the cluster, and a removal on that node overrides later updates', async () => {
  const build = await buildOldRelease()
  const node = await startEnrollingNode()
  const { api } = node
  const flags = [...ENROLLING, `--state-dir=${makeStateDir()}`]
  const joining = `--cluster.join=${formatHostPort(node.addresses.gossip)}`
  const startOld = async (...more) => startNodeProcess('n2', [...flags, ...more], build.program)
  const change = async (i) => api.call('changeAgent', { ...PUMP, body: { listen: [`p${i}`] } })

  const old = await startOld(joining)
  await node.log.logged('node advertised an address', 2)
  const url = `http://127.0.0.1:${old.upstream.port}`
  expect(await outcomeOf(enrollAt(url, 'pump-1', await makeJoinKey(node)))).toBe('enrolled')
  const tooOld = { status: 409, body: { error: expect.stringContaining('n2 is too old') } }
  expect(await change(0)).toMatchObject(tooOld)
  for (const terms of [{ shared: ['pumps'] }, { reenroll: 'allow' }]) {
    const body = { names: 'pump-*', ...terms }
    expect(await api.call('createJoinKey', { body })).toMatchObject(tooOld)
  }
  await old.program.stop('SIGTERM')

  const alone = await startOld()
  const removal = await runPiko(`device revoke pump-1 ${atNode({ addresses: alone })}`)
  expect(removal).toMatchObject({ code: 0 })
  await alone.program.stop('SIGTERM')
  for (const i of [1, 2, 3]) expect(await change(i)).toMatchObject({ status: 200 })
  const rejoined = await startOld(joining)
  await eventually(async () =>
    expect(await api.get('getAgent', PUMP)).toMatchObject({ state: 'removed' }),
  )

  // The old node ignores removal records, and still learns of a removal that exists only as one.
  const stateDir = makeStateDir()
  await outcomeOf(enrollAt(node.url, 'pump-2', await makeJoinKey(node), stateDir))
  const { records } = node.server.components
  const id = removalKey('pump-2', getAgentRecord(records, 'pump-2'))
  await records.put(AGENT_REMOVAL_RECORD, id, {})
  const oldUrl = `http://127.0.0.1:${rejoined.upstream.port}`
  await eventually(async () =>
    expect(await outcomeOf(enrollAt(oldUrl, 'pump-2', '', stateDir))).toMatch('removed'),
  )
})

describe('after a rollback to 0.3.0', () => {
  skipTestsIf(ONLY_IN_TEST_ALL)

  test('agents enroll at every step of another rolling upgrade', async () => {
    const build = await buildOldRelease()
    const directories = { n1: makeStateDir(), n2: makeStateDir(), n3: makeStateDir() }
    const ids = Object.keys(directories)
    const running = new Map()
    const start = async (id, program) => {
      const peers = [...running.values()].map(({ gossip }) => formatHostPort(gossip))
      const flags = [...ENROLLING, `--state-dir=${directories[id]}`]
      flags.push(...peers.map((address) => `--cluster.join=${address}`))
      running.set(id, await startNodeProcess(id, flags, program))
    }
    const stop = async (id) => {
      await running.get(id).program.stop('SIGTERM')
      running.delete(id)
    }
    for (const id of ids) await start(id, BUNDLE)
    const api = new ApiClient({ addresses: running.get('n1') })
    await expect.poll(async () => (await api.get('listMembers')).members).toHaveLength(3)
    const joinKey = await makeJoinKey({ api }, { uses: 100 })
    const expectEnrollment = async (step) => {
      for (const [id, { upstream }] of running) {
        const agent = enrollAt(`http://${formatHostPort(upstream)}`, `pump-${step}-${id}`, joinKey)
        await expect(outcomeOf(agent), `${step}, at ${id}`).resolves.toBe('enrolled')
      }
    }
    for (const id of ids) {
      await stop(id)
      await start(id, build.program)
    }

    // 0.3.0 ignores members.json, so each node returns with the voter set from its rollback.
    for (const id of ids) {
      await stop(id)
      await expectEnrollment(`${id}-stopped`)
      await start(id, BUNDLE)
      await expectEnrollment(`${id}-upgraded`)
    }
  })
})
