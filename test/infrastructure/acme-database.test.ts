import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { metricOf, startMember } from '../support/piko/cluster.ts'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'
import { eventually } from '../support/runner/eventually.ts'
import { Pebble, PEBBLE_SKIP_REASON } from '../support/tls/pebble.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(PEBBLE_SKIP_REASON ?? whyNoPostgres())

test('with PostgreSQL, the cluster orders a certificate once, and a later diskless node loads it', async () => {
  const [pebble, postgres] = await Promise.all([Pebble.start(), startPostgres()])
  const flags = [
    `--acme.directory=${pebble.directory}`,
    `--acme.root-cas=${pebble.directoryCa}`,
    `--acme.resolver=${pebble.dnsServer}`,
    `--state-url=${postgres.url}`,
    '--proxy.public-url=https://piko.test',
    '--proxy.tls.acme',
    '--cluster.secret=a-secret-of-at-least-thirty-two-bytes',
  ]
  const validAt = async (node) => metricOf(node, 'piko_acme_certificates{state="valid"}')
  const n1 = await startMember('n1', [...flags, `--proxy.bind-addr=127.0.0.1:${pebble.tlsPort}`])
  const join = `--cluster.join=${formatHostPort(n1.addresses.gossip)}`
  const n2 = await startMember('n2', [...flags, join])
  await eventually(async () => expect([await validAt(n1), await validAt(n2)]).toEqual([1, 1]))
  await Promise.all([n1.stop(), n2.stop()])

  expect(await validAt(await startMember('n3', flags))).toBe(1)
  expect(pebble.orderCount()).toBe(1)
})
