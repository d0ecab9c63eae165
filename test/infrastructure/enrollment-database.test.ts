import { expect, test } from 'vitest'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'
import {
  enrollAt,
  makeJoinKey,
  outcomeOf,
  race,
  startEnrollingCluster,
  startEnrollingNode,
} from '../support/piko/enrollment.ts'
import { eventually } from '../support/runner/eventually.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** Enrollment on nodes with `state_url`. */

skipTestsIf(whyNoPostgres())

const USED_UP = '403: the join key is used up'

test("two nodes that share only the database never exceed a join key's uses or enroll a name twice", async () => {
  const flags = [`--state-url=${(await startPostgres()).url}`, '--state-dir=']
  const nodes = [await startEnrollingNode('n1', flags), await startEnrollingNode('n2', flags)]
  const [single, joinKey] = [await makeJoinKey(nodes[0]), await makeJoinKey(nodes[1], { uses: 21 })]
  expect(await race(nodes, single, ['pump-a', 'pump-b'])).toEqual({ enrolled: 1, [USED_UP]: 1 })
  expect(await race(nodes, joinKey, ['pump-c', 'pump-c'])).toMatchObject({ enrolled: 1 })
  const names = Array.from({ length: 24 }, (_, i) => `pump-${i}`)
  expect(await race(nodes, joinKey, names)).toEqual({ enrolled: 20, [USED_UP]: 4 })

  // A removal reaches the other node, and does not apply to the next agent with that name.
  const pump = { params: { name: 'pump-c' } }
  expect(await nodes[0].api.get('removeAgent', pump)).toEqual({ durable: true })
  expect(await nodes[1].api.call('approveAgent', pump)).toMatchObject({ status: 409 })
  await nodes[1].api.get('clearAgent', pump)
  expect(await race(nodes, await makeJoinKey(nodes[0]), ['pump-c'])).toEqual({ enrolled: 1 })
})

test('while the database is down, enrolled agents still get tokens and new enrollments get a retryable 503', async () => {
  const postgres = await startPostgres()
  const [n1, n2] = await startEnrollingCluster(2, [`--state-url=${postgres.url}`, '--state-dir='])
  const [joinKey, stateDir] = [await makeJoinKey(n1, { uses: 2 }), makeStateDir()]
  expect(await outcomeOf(enrollAt(n1.url, 'pump-1', joinKey, stateDir))).toBe('enrolled')
  await eventually(async () => n2.api.get('getAgent', { params: { name: 'pump-1' } }))

  await postgres.stop()
  expect(await outcomeOf(enrollAt(n2.url, 'pump-1', '', stateDir))).toBe('enrolled')
  const next = enrollAt(n2.url, 'pump-2', joinKey)
  await expect(next()).rejects.toMatchObject({ status: 503, retryable: true })
  await postgres.start()
  expect(await outcomeOf(next)).toBe('enrolled')
})
