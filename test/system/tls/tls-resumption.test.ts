import { expect, test } from 'vitest'
import { startNodeProcess } from '../../support/piko/cluster.ts'
import { startServer } from '../../support/piko/piko.ts'
import { CLUSTER_SECRET_FLAG, TlsSetup } from '../../support/tls/tls-setup.ts'
import { probeTls } from '../../support/tls/tls-probe.ts'

const setup = new TlsSetup('mTLS')
const WITHOUT_SECRET = setup.serverFlags.filter((flag) => flag !== CLUSTER_SECRET_FLAG)
const PORTS = ['proxy', 'upstream', 'admin']

/** The keys of tickets change on the hour, which a test may cross once. */
const ACROSS_THE_HOUR = { retry: 1 }

/** Whether each of the ports resumes a session of the first. */
async function resumedAt(first, others) {
  const { session } = await probeTls(first.port, setup.connectOptions)
  const results = await Promise.all(
    others.map(async ({ port }) => probeTls(port, { ...setup.connectOptions, session })),
  )
  expect(results.map(({ isServed }) => isServed)).not.toContain(false)
  return results.map(({ isResumed }) => isResumed)
}

test(
  'TLS: a session resumes on the same port of another node, but not on its other ports',
  ACROSS_THE_HOUR,
  async () => {
    const [one, other] = [
      await startServer(setup.serverFlags),
      await startServer(setup.serverFlags),
    ]
    const ports = PORTS.map((name) => other.addresses[name])
    for (const name of PORTS) {
      expect(await resumedAt(one.addresses[name], ports)).toEqual(PORTS.map((to) => to === name))
    }
  },
)

test(
  'TLS: without a cluster secret, sessions resume across workers but not across nodes',
  ACROSS_THE_HOUR,
  async () => {
    const { proxy } = await startNodeProcess('n1', ['--workers=2', ...WITHOUT_SECRET])
    const { addresses } = await startServer(WITHOUT_SECRET)
    // Connections that are open at the same time go to both workers.
    const ports = Array.from({ length: 8 }, () => proxy)
    expect(await resumedAt(proxy, ports)).toEqual(ports.map(() => true))
    expect(await resumedAt(proxy, [addresses.proxy])).toEqual([false])
  },
)
