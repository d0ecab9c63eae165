import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'
import { eventually } from '../support/runner/eventually.ts'
import { TwoSwitchNetwork, whyNoNamespaces } from '../support/network/network-namespaces.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/**
 * A customer changes the list in the agent's file, each host in a network namespace:
 *
 *     cloud: psql ─▶ forward ─▶ node ◀── gateway 10.0.0.2 ─┬─ kept   10.0.0.7
 *                                        (the agent)       └─ struck 10.0.0.9
 */

skipTestsIf(whyNoNamespaces() ?? whyNoPostgres())

const NO_PROXY = { no_proxy: '*', NO_PROXY: '*' }

async function startSite(tunnelsMax) {
  const network = new TwoSwitchNetwork(3, 0, 'all-hosts')
  onTestFinished(() => network.remove())
  const [cloud, gateway, db] = network.hosts
  network.addAddresses(gateway, '10.0.0.2/16')
  network.addAddresses(db, '10.0.0.7/16', '10.0.0.9/16')
  const piko = (host, line) =>
    new RunningProgram([BUNDLE, ...line.split(' ')], NO_PROXY, network.runOn(host))
  const run = async (host, ...command) => {
    const [program, ...args] = [...network.runOn(host), ...command]
    return new Promise((resolve) =>
      execFile(program, args, (_, out, error) => resolve(out + error)),
    )
  }
  const node = piko(cloud, `server --upstream.limits.max-tunnels=${tunnelsMax}`)
  const { port } = await startPostgres(undefined, network.runOn(db))
  await node.line(/"node started"/)
  const [kept, struck] = [`10.0.0.7:${port}`, `10.0.0.9:${port}`]

  const file = join(makeStateDir(), 'agent.yaml')
  const write = (listener) => {
    const listeners = listener ? [{ endpoint_id: 'site', protocol: 'network', ...listener }] : []
    const connect = { url: `http://${cloud.address}:8001` }
    writeFileSync(`${file}.new`, JSON.stringify({ grace_period: '1h', connect, listeners }))
    renameSync(`${file}.new`, file)
  }
  write({ allow: [kept, struck] })
  const agent = piko(gateway, `agent start --config.path=${file}`)
  await node.line(/upstream connected/)
  const change = async (listener) => {
    const reloaded = agent.nextLine(/configuration reloaded/)
    write(listener)
    await reloaded
  }

  const urlOf = async (target) => {
    const forward = piko(cloud, `forward tcp 0 site --target=${target}`)
    const [, local] = await forward.line(/"forwarding","addr":"127.0.0.1:(\d+)"/)
    return `postgres://postgres@127.0.0.1:${local}`
  }
  const [keptUrl, struckUrl] = await Promise.all([urlOf(kept), urlOf(struck)])
  /** Opens a session, and resolves with a function that asks for the id of its server process. */
  const session = async (url) => {
    const [program, ...args] = [...network.runOn(cloud), 'psql', url, '-XAt']
    const psql = spawn(program, args, { stdio: ['pipe', 'pipe', 'ignore'] })
    onTestFinished(() => void psql.kill('SIGKILL'))
    const ended = once(psql, 'close').then(() => ['ended'])
    const ask = async () => {
      psql.stdin.write('select pg_backend_pid();\n')
      return String((await Promise.race([once(psql.stdout, 'data'), ended]))[0])
    }
    expect(await ask()).toMatch(/^\d+\n$/)
    return ask
  }
  const reachesStruck = async () =>
    (await run(cloud, 'psql', struckUrl, '-XAtc', 'select 1')) === '1\n'
  const toStruck = async () => run(gateway, 'ss', '-Htn', 'state', 'established', 'dst', '10.0.0.9')
  const startInCloud = (flags) => piko(cloud, `agent network site ${flags}`)
  return {
    node,
    agent,
    startInCloud,
    kept,
    struck,
    keptUrl,
    struckUrl,
    write,
    change,
    session,
    reachesStruck,
    toStruck,
  }
}

test('a host removed from the allowlist is disconnected even if the cluster is unresponsive, while other sessions stay open', async () => {
  // With its one tunnel open, the node refuses every further one.
  const { node, agent, kept, struck, change, session, reachesStruck, toStruck, ...urls } =
    await startSite(1)
  const backendOf = await session(urls.keptUrl)
  const backend = await backendOf()
  const clusters = {
    healthy: async () => change({ allow: [kept] }),
    frozen: async () => {
      node.child.kill('SIGSTOP')
      await change({ allow: [kept] })
    },
    // Another timeout needs a new listener, whose tunnel the node refuses.
    refusing: async () => {
      const refused = agent.nextLine(/too many|limit/)
      await change({ allow: [kept], timeout: '9s' })
      await refused
    },
  }
  for (const [cluster, strike] of Object.entries(clusters)) {
    await change({ allow: [kept, '10.0.1.0/24:80'] })
    await change({ allow: [kept, struck] })
    await session(urls.struckUrl)
    expect(await toStruck()).toContain(struck)
    await strike()
    expect([cluster, await toStruck()]).toEqual([cluster, ''])
    node.child.kill('SIGCONT')
    expect([cluster, await reachesStruck(), await backendOf()]).toEqual([cluster, false, backend])
  }
  // The tenth change reaches the listener that waits for its successor.
  await change({ allow: [kept, struck], timeout: '9s' })
  await eventually(async () => expect(await reachesStruck()).toBe(true))
  expect(await backendOf()).toBe(backend)

  // YAML reads a list whose last entry was struck as null.
  const warned = agent.nextLine(/the allowlist is empty/)
  await change({ allow: null, timeout: '9s' })
  await warned
  expect([await reachesStruck(), await toStruck()]).toEqual([false, ''])

  await change({ allow: [struck], timeout: '9s' })
  await session(urls.struckUrl)
  const closed = agent.nextLine(/the allowlist is empty/)
  urls.write(undefined)
  await closed
  expect([await reachesStruck(), await toStruck()]).toEqual([false, ''])
}, 300_000)

test('psql reaches a host through the only agent replica that has a route to it', async () => {
  const { node, kept, keptUrl, startInCloud, session, change } = await startSite(3)
  // As a standby, the gateway gets only what the replica in the cloud has declined.
  const replaced = node.nextLine(/upstream disconnected/)
  await change({ allow: [kept], priority: 2 })
  await replaced
  const connected = node.nextLine(/upstream connected/)
  const replica = startInCloud(`--allow=${kept}`)
  await connected
  await session(keptUrl)
  expect((await replica.line(/dial tcp (\S+): network is unreachable/))[1]).toBe(kept)
}, 300_000)
