import { once } from 'node:events'
import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { dial } from '#sdk/index.ts'
import { ENDPOINT, settingsFile, startServer } from '../../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'

async function startTarget() {
  const server = createServer((socket) => socket.on('error', () => {}).pipe(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `127.0.0.1:${server.address().port}`
}

function replace(path, settings) {
  writeFileSync(`${path}.new`, JSON.stringify(settings))
  renameSync(`${path}.new`, path)
}

const network = (allow) => ({ endpoint_id: ENDPOINT, protocol: 'network', allow })
const limit = (allow) => ({ listeners: [{ endpoint_id: ENDPOINT, allow }] })

/** Starts a node, and a network agent with two processes. */
async function startSite(allow, env = {}) {
  const node = await startServer()
  const { proxy, upstream } = node.addresses
  const path = settingsFile(JSON.stringify({ listeners: [network(allow)] }))
  const flags = ['--workers=2', '--grace-period=5m', '--config.expand-env', `--config.path=${path}`]
  const agent = new RunningProgram([BUNDLE, 'agent', 'start', ...flags], {
    PIKO_URL: `http://127.0.0.1:${upstream.port}`,
    ...env,
  })
  await node.log.logged('upstream connected', 2)
  const open = async (target) => dial(ENDPOINT, { url: `http://127.0.0.1:${proxy.port}`, target })
  return {
    agent,
    path,
    /** Opens connections through both processes. Returns a promise for the end of each. */
    async hold(target) {
      const sockets = await Promise.all([1, 2, 3, 4].map(async () => open(target)))
      return sockets.map(
        async (socket) => new Promise((resolve) => socket.on('error', resolve).resume()),
      )
    },
    async expectDenied(target) {
      for (let i = 0; i < 4; i++) await expect(open(target)).rejects.toMatchObject({ status: 403 })
    },
    async restartWorker() {
      const [, pid] = await agent.line(/"worker started".*"pid":(\d+)/)
      process.kill(Number(pid), 'SIGKILL')
      await node.log.logged('upstream connected', 3)
    },
  }
}

test('allow_limit_file: narrows the allowlist in every process, from startup to shutdown', async () => {
  const [kept, removed, limited, extra] = await Promise.all([1, 2, 3, 4].map(startTarget))
  const file = settingsFile(JSON.stringify(limit([kept, '${TARGET}', extra, 'typo'])))
  const site = await startSite([kept, removed, limited], {
    PIKO_ALLOW_LIMIT_FILE: file,
    TARGET: removed,
  })
  const { agent } = site
  await site.expectDenied(extra)
  await site.expectDenied(limited)
  await agent.line(/"target not allowed".*"denied-by":"allow_limit_file"/)

  const removedEnds = await site.hold(removed)
  replace(site.path, { typo: true })
  await agent.line(/configuration not reloaded/)
  replace(file, limit([kept]))
  await Promise.all(removedEnds)
  await agent.line(/no longer allowed".*"denied-by":"allow_limit_file"/)

  rmSync(file)
  await agent.line(/allow limit not loaded/)
  await site.restartWorker()
  await site.expectDenied(removed)

  const keptEnds = await site.hold(kept)
  agent.child.kill('SIGTERM')
  await agent.line(/agent shutting down/)
  replace(file, { listeners: [] })
  await Promise.all(keptEnds)
  expect(await agent.ended).toMatchObject({ code: 0 })
})

test('allow_limit_file: a missing file denies every target, in every process, until it is created', async () => {
  const target = await startTarget()
  const file = settingsFile('listeners: []')
  rmSync(file)
  const site = await startSite([target], { PIKO_ALLOW_LIMIT_FILE: file })
  await site.expectDenied(target)
  replace(file, limit([target]))
  await site.agent.line(/allow limit loaded/)
  await expect.poll(async () => site.hold(target)).toHaveLength(4)
})

test('a reload that cannot create a listener only narrows the allowlists, in every process', async () => {
  const [kept, removed, added] = await Promise.all([1, 2, 3].map(startTarget))
  const site = await startSite([kept, removed])
  const ends = await site.hold(removed)
  const broken = { endpoint_id: 'web', addr: `https://${kept}`, tls: { root_cas: site.path } }
  replace(site.path, { listeners: [network([kept, added]), broken] })
  await Promise.all([...ends, site.agent.line(/configuration not reloaded/)])
  await site.restartWorker()
  await site.expectDenied(removed)
  await site.expectDenied(added)
  const keptEnds = await site.hold(kept)
  replace(site.path, { listeners: [network([removed])] })
  await Promise.all(keptEnds)
  expect(await site.hold(removed)).toHaveLength(4)
})
