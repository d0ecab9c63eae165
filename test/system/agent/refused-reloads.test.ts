import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { expect, onTestFinished, test } from 'vitest'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { startHeldService } from '../../support/http/held-service.ts'
import { send } from '../../support/http/http-client.ts'
import { makeJoinKey, startEnrollingNode } from '../../support/piko/enrollment.ts'
import {
  agentOfConfig,
  ENDPOINT,
  settingsFile,
  startAgentOf,
  startServer,
} from '../../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { eventually } from '../../support/runner/eventually.ts'

const REFUSED = 'reload not fully applied: the server refused a listener'
const KEY = makeSigningKey('HS256')
const tokenFor = async (...endpoints) => signToken(KEY, { piko: { endpoints } })

async function startNode() {
  const { service } = await startHeldService()
  const node = await startServer(['--upstream.auth.hmac-secret-key', KEY.verifier])
  const expectStatus = async (status) =>
    eventually(async () => expect(await send(node.addresses.proxy)).toMatchObject({ status }))
  return { node, service, expectStatus }
}

/** Starts an agent whose tunnel the test can cut. */
async function startWorkingAgent() {
  const { node, service, expectStatus } = await startNode()
  const sockets = []
  const relay = createServer((socket) => {
    sockets.push(socket)
    pipeline(socket, connect(node.addresses.upstream), socket, () => {})
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void relay.close())
  const options = { endpointIds: [ENDPOINT], flags: ['--connect.token', await tokenFor(ENDPOINT)] }
  const { agent, log } = await startAgentOf(relay.address(), service, options)
  await log.logged('connected')
  const reload = (changes) =>
    agent.reload(agentOfConfig(relay.address(), service, { ...options, ...changes }))
  const reconnect = async () => {
    for (const socket of sockets) socket.destroy()
    await log.logged('connected', log.count('connected') + 1)
  }
  return { agent, log, reload, reconnect, expectStatus }
}

test('an agent with workers survives a refused reload, reports it, and recovers with a new token', async () => {
  const { node, service, expectStatus } = await startNode()
  const toFile = (id) => JSON.stringify({ listeners: [{ endpoint_id: id, addr: service.port }] })
  const [path, tokenFile] = [settingsFile(toFile('old')), settingsFile(await tokenFor('old'))]
  const agent = new RunningProgram([
    BUNDLE,
    'agent',
    'start',
    '--workers=2',
    `--config.path=${path}`,
    `--connect.token-file=${tokenFile}`,
    `--connect.url=http://127.0.0.1:${node.addresses.upstream.port}`,
    '--server.enabled',
    '--server.bind-addr=127.0.0.1:0',
  ])
  const [, port] = await agent.line(/"serving metrics","port":(\d+)/)
  const metrics = async () => (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
  await node.log.logged('upstream connected', 2)
  writeFileSync(path, toFile(ENDPOINT))
  await agent.line(new RegExp(REFUSED))
  await node.log.logged('upstream disconnected', 2)
  await eventually(async () => expect(await metrics()).toContain('last_reload_successful 0'))
  writeFileSync(tokenFile, await tokenFor(ENDPOINT))
  await node.log.logged('upstream connected', 4)
  await expectStatus(200)
  expect(await metrics()).toContain('last_reload_successful 1')
})

test('an agent process with no tunnel and no metrics port waits for the next reload', async () => {
  const { node, service } = await startNode()
  const toFile = (id) => JSON.stringify({ listeners: [{ endpoint_id: id, addr: service.port }] })
  const path = settingsFile(toFile('shop'))
  const agent = new RunningProgram([BUNDLE, 'agent', 'start', `--config.path=${path}`], {
    PIKO_URL: `http://127.0.0.1:${node.addresses.upstream.port}`,
    PIKO_TOKEN: await tokenFor('shop'),
  })
  await agent.line(/"connected"/)
  writeFileSync(path, toFile('shpo'))
  await Promise.all([agent.line(new RegExp(REFUSED)), node.log.logged('upstream disconnected')])
  writeFileSync(path, toFile('shop'))
  await agent.nextLine(/"connected"/)
  expect(await agent.stop('SIGTERM')).toMatchObject({ code: 0 })
})

test('a listener serves in place of its refused replacement, until a reload removes access', async () => {
  const { agent, log, reload, expectStatus } = await startWorkingAgent()
  const hosts = ['shop.customer.test']
  for (const count of [1, 2]) {
    reload({ settings: { hosts } })
    await log.logged(REFUSED, count)
    await expectStatus(200)
    expect([agent.isReady, agent.isReloadRefused]).toEqual([true, true])
  }
  reload({})
  expect([agent.isReady, agent.isReloadRefused]).toEqual([true, false])
  expect(log.count('listener draining')).toBe(0)
  reload({ settings: { hosts, password: 'secret' } })
  await log.logged('listener draining')
  expect(agent.isReady).toBe(false)
})

test.each([
  ['that the server rejects', [], true],
  ['for another URL', ['--connect.url=http://127.0.0.1:1'], false],
  ['for another tenant', ['--connect.tenant-id=other'], false],
])('a listener still reconnects after a reload with a token %s', async (_, flags, isSent) => {
  const { agent, reload, reconnect, expectStatus } = await startWorkingAgent()
  reload({ flags: ['--connect.token=wrong', ...flags] })
  await reconnect()
  await expectStatus(200)
  expect(agent.isReloadRefused).toBe(isSent)
  reload({})
  expect(agent.isReloadRefused).toBe(false)
})

test('an enrolled agent survives a reload with an endpoint that it may not serve', async () => {
  const node = await startEnrollingNode()
  const { upstream, admin } = node.addresses
  const flags = [
    `--state-dir=${makeStateDir()}`,
    `--connect.join-key=${await makeJoinKey(node)}`,
    '--connect.name=pump-1',
  ]
  const { agent, log } = await startAgentOf(upstream, admin, { endpointIds: ['pump-1'], flags })
  agent.reload(agentOfConfig(upstream, admin, { endpointIds: ['other'], flags }))
  await log.logged(REFUSED)
  agent.reload(agentOfConfig(upstream, admin, { endpointIds: ['pump-1'], flags }))
  expect(await Promise.race([agent.failed, log.logged('connected', 2)])).toBeUndefined()
})
