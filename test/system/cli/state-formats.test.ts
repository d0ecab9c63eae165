import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { agentConfig } from '#agent/settings.ts'
import { parseUpdateKeys, verifyRelease } from '#io/release/release-signature.ts'
import { NO_FLAGS } from '#io/command/command.ts'
import { withAdminContext } from '#cli/contexts/admin-context.ts'
import { getContextPath } from '#cli/contexts/context-file.ts'
import { getEndpointLogin } from '#cli/contexts/endpoint-login.ts'
import { readAgentWithListener } from '#installer/install/change-listeners.ts'
import { getSlots } from '#installer/install/installation.ts'
import { LOCAL_MACHINE } from '#installer/install/machine.ts'
import { readPreviousBuild, readProbation } from '#installer/install/previous-program.ts'
import { getAgentServiceNames } from '#installer/install/service-names.ts'
import {
  isRefusedBuild,
  listFingerprints,
  readUpdateSettings,
} from '#installer/install/update-settings.ts'
import { readBucket, readUpdateState } from '#installer/install/update-state.ts'
import { verifyRollbacks } from '#installer/upgrade/select-rollback.ts'
import { resourceConfig } from '#cli/api/settings.ts'
import { loadCommand, loadConfig } from '#io/config/read/load-config.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { MADE_UP, StoredState } from '../../releases/stored-state.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { settingsFile, startServer } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { startUpdatingAgent } from '../../support/piko/updating-agent.ts'

/** Commands that read what an earlier release's `piko login`, installer and updater stored. */

/** Returns a machine whose root is a directory of the stored state. */
function openMachine(stored: StoredState, root: string) {
  const inRoot = (method) => (path) => LOCAL_MACHINE[method](stored.path(join(root, path)))
  const [stat, list, read] = ['stat', 'list', 'read'].map(inRoot)
  return { stat, list, read, realPath: (path) => path }
}

const openEndpointLogin = (env) =>
  getEndpointLogin({
    config: { connect: { tls: {} } },
    context: { env },
    source: { valueSources: new Map() },
  })

describe.each(StoredState.having('config'))('contexts.json written by $version', (stored) => {
  const saved = JSON.parse(stored.read('config/piko/contexts.json'))
  const [sso, production] = ['sso', 'production'].map((wanted) =>
    saved.contexts.find(({ name }) => name === wanted),
  )
  const createEnv = () => ({ XDG_CONFIG_HOME: stored.copyOf('config') })

  test('all contexts are listed, and a rewrite keeps every property', async () => {
    const env = createEnv()
    const { stdout } = await runPiko('context list --output json', { env })
    expect(JSON.parse(stdout)).toMatchObject(
      saved.contexts.map(({ name, endpoint }) => ({
        name,
        current: name === 'production',
        endpoint_url: endpoint.url,
      })),
    )
    await runPiko('context use sso', { env })
    const rewritten = JSON.parse(readFileSync(getContextPath(env), 'utf8'))
    expect(rewritten).toMatchObject({ ...saved, current: 'sso' })
  })

  test('commands get the saved URLs, tokens, tenant and TLS settings', async () => {
    const env = createEnv()
    const source = loadCommand({ root: resourceConfig, flags: NO_FLAGS, argv: [], env })
    const { server, token, tls } = withAdminContext({ ...source, context: { env }, source })
    expect({ url: server.url, token: token.reveal(), tls, tenantId: '' }).toEqual(production.admin)
    const login = openEndpointLogin(env)
    expect({ ...login, token: await login.token() }).toMatchObject(production.endpoint)
  })

  test("a provider's token is used without a refresh while it is fresh", async () => {
    const { oidc, ...expected } = sso.endpoint
    const env = createEnv()
    await runPiko('context use sso', { env })
    vi.setSystemTime(oidc.receivedAtMs)
    onTestFinished(() => void vi.useRealTimers())
    const login = openEndpointLogin(env)
    expect({ ...login, token: await login.token() }).toMatchObject(expected)
    expect(login.read().oidc).toEqual(oidc)
  })
})

test.each(StoredState.having('host'))(
  'adding a listener to an agent installed by $version keeps its listeners and secrets',
  (stored) => {
    const machine = openMachine(stored, 'host')
    const unit = String(machine.read('/etc/systemd/system/piko-agent@pump.service'))
    const { names, privateFiles } = readAgentWithListener({
      argv: ['tcp', 'pump--db', '5432', /--connect\.url=[^\s"]+/.exec(unit)[0]],
      installFlags: section({ name: text({ ifEmpty: 'refused', help: '' }) }),
      env: {},
      cwd: '/',
      machine,
    })
    expect(names.unit).toBe('piko-agent@pump.service')
    const password = String(privateFiles.get('listener-0.password-file'))
    expect(password).toBe(MADE_UP.passphrase)

    const passwordFile = settingsFile(password)
    const loadListeners = (yaml) => {
      const file = settingsFile(String(yaml).replaceAll(/[^"]*\.password-file/g, passwordFile))
      return loadConfig(agentConfig, { file }).listeners
    }
    const installed = loadListeners(machine.read(/\/etc\/\S+listeners\.yaml/.exec(unit)[0]))
    expect(installed.map(({ protocol }) => protocol)).toEqual(['http', 'tcp', 'network'])
    expect(loadListeners(privateFiles.get('listeners.yaml'))).toEqual([
      ...installed,
      expect.objectContaining({ endpointId: 'pump--db' }),
    ])
  },
)

describe.each(StoredState.having('device'))('a device that $version updated', (stored) => {
  const machine = openMachine(stored, 'device')
  const names = getAgentServiceNames('pump')
  const slot = getSlots(names, machine).active
  const readJson = (path) => JSON.parse(String(machine.read(path)))
  const status = readJson('/var/lib/piko-update-pump/status.json')
  const { group, bucket, keys, failure, tries } = status

  test('the updater keeps its keys, its place in a rollout and its failed tries', () => {
    const settings = readUpdateSettings(slot, machine)
    expect(settings).toEqual(readJson(join(slot.programDir, 'updates.json')))
    expect(settings.retired_keys).toEqual(listFingerprints({ keys: stored.read('device/old.pub') }))
    expect([settings.group, listFingerprints(settings)]).toEqual([group, keys])
    expect(readBucket(names, machine)).toBe(bucket)
    expect(readUpdateState(names, settings.version, machine)).toEqual({
      failure,
      tries,
      check_error: status.check_error,
      failed_checks: status.failed_checks,
    })
  })

  test('the signature of its update verifies, and names the keys that it now pins', async () => {
    const signature = stored.read('device/piko.sig').trim()
    const manifest = await verifyRelease(
      { version: stored.version, signatures: [signature] },
      parseUpdateKeys(stored.read('device/old.pub')),
      stored.expected.savedAtMs,
    )
    const payload = String(Buffer.from(signature.split('.')[1], 'base64url'))
    expect(manifest).toEqual(JSON.parse(payload.slice(payload.indexOf('{'))))
    expect(manifest.pin_keys).toBe(readUpdateSettings(slot, machine).keys)
  })

  test('an agent reports its status file', async () => {
    const node = await startServer()
    const url = `--connect.url=http://127.0.0.1:${node.addresses.upstream.port}`
    startUpdatingAgent('pump', [url], status)
    await expect
      .poll(async () => (await new ApiClient(node).get('listAgents')).agents)
      .toMatchObject([{ update: { group, bucket, keys, failure } }])
  })
})

test.each(StoredState.having('device/rollback.sig'))(
  'a device that $version rolled back and updated keeps its refused build and its probation',
  async (stored) => {
    const machine = openMachine(stored, 'device')
    const slot = getSlots(getAgentServiceNames('pump'), machine).active
    const probation = JSON.parse(stored.read(`device${slot.programDir}/previous/probation.json`))
    const [{ from, to }] = await verifyRollbacks(
      [stored.read('device/rollback.sig').trim()],
      { keys: stored.read('device/old.pub') },
      probation.started_at_ms,
    )
    expect(isRefusedBuild(readUpdateSettings(slot, machine), from[0])).toBe(true)
    expect([readPreviousBuild(slot, machine)]).toEqual(to)
    expect(readProbation(slot, probation.started_at_ms, machine)).toEqual(probation)
  },
)
