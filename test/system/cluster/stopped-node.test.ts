import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { Server } from '#server/server.ts'
import { serverConfig } from '#server/settings.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'

/** Runs a node until it has stopped. Every part of it refers to the log that this returns. */
async function logOfStoppedNode() {
  const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip']
  const argv = [...ports.map((port) => `--${port}.bind-addr=127.0.0.1:0`), '--shutdown.delay=0']
  const log = new LogWatch()
  const server = new Server(loadConfig(serverConfig, { argv }), log)
  await server.start()
  await server.shutdown()
  return new WeakRef(log.everything())
}

// One process runs hundreds of nodes in these tests. Timers that outlive them slow all later tests.
test('a stopped node can be garbage-collected, with no timer retaining it', async () => {
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc')
  const log = await logOfStoppedNode()
  const isKept = () => {
    collectGarbage()
    return log.deref() !== undefined
  }
  await expect.poll(isKept, { interval: 2_000 }).toBe(false)
})
