import { describe, expect, test } from 'vitest'
import { whyNoHaproxy } from '../long-running/cluster/haproxy.ts'
import { runUpgrade } from '../long-running/soak/campaign.ts'
import {
  buildRelease,
  PREVIOUS_RELEASES,
  whyNoPreviousRelease,
} from '../support/piko/previous-release.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { eventually } from '../support/runner/eventually.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'

/** A cluster under load is upgraded from an earlier release, node by node, and goes back. */

skipTestsIf(whyNoHaproxy() ?? whyNoPreviousRelease())

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'

async function upgradeWithoutFailure(commit, options = {}) {
  const previous = await buildRelease(commit)
  const report = await runUpgrade({
    previous: previous.program,
    rate: 60,
    shutdownDelayMs: 800,
    // On a busy machine a program may stand still for seconds; what it has begun must not be cut.
    gracePeriodMs: 15_000,
    connectionMs: 1_500,
    say: () => {},
    ...options,
  })
  const failures = report.orderly.map(({ name, failuresByCause }) => [name, failuresByCause])
  expect(failures).toEqual(report.orderly.map(({ name }) => [name, {}]))
  expect(report.orderly).toHaveLength(7)
  expect(report.unsettled).toEqual([])
  expect(report.duplicates).toEqual([])
  expect(report.orders).toBeGreaterThan(100)
  return report
}

async function callApi(port, path, body) {
  const headers = { 'content-type': 'application/json' }
  const init = body && { method: 'POST', headers, body: JSON.stringify(body) }
  const response = await fetch(`http://127.0.0.1:${port}/api/v1/${path}`, init)
  const result = await response.json()
  expect({ status: response.status, result }).toMatchObject({ status: 200 })
  return result
}

/**
 * After each restart, every node makes a plain and a conditional write, and must have all of them.
 * Returns the number of pairs written.
 */
async function upgradeWhileWriting(commit, nodeFlags) {
  const ids = []
  const onRestarted = async (admins) => {
    for (const port of admins) {
      const id = `record-${ids.length}`
      await callApi(port, 'tokens/revoke', { jti: id })
      await callApi(port, 'services', { id, via: 'site', target: '192.0.2.1:1', protocol: 'tcp' })
      ids.push(id)
    }
    for (const port of admins) {
      await eventually(async () => {
        const { revocations } = await callApi(port, 'tokens/revocations')
        const { services } = await callApi(port, 'services')
        expect(new Set(revocations.map(({ id }) => id.replace('jti:', '')))).toEqual(new Set(ids))
        expect(new Set(services.map(({ id }) => id))).toEqual(new Set(ids))
      })
    }
  }
  await upgradeWithoutFailure(commit, { nodeFlags, onRestarted })
  return ids.length
}

describe.each(PREVIOUS_RELEASES)('a rolling upgrade from $version and a rollback', ({ commit }) => {
  test('fail no request and duplicate no POST', async () => {
    const { done } = await upgradeWithoutFailure(commit)
    expect(done).toMatchObject({ upgrade: expect.any(Number), tcp: expect.any(Number) })
  })

  test('lose no record in state directories', async () => {
    const directory = makeStateDir()
    const flags = (name) => [SECRET, `--state-dir=${directory}/${name}`]
    expect(await upgradeWhileWriting(commit, flags)).toBe(18)
  })

  test.skipIf(whyNoPostgres())('lose no record in PostgreSQL', async () => {
    const { url } = await startPostgres()
    expect(await upgradeWhileWriting(commit, () => [SECRET, `--state-url=${url}`])).toBe(18)
  })
})
