import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { agentConfig } from '../../../src/agent/settings.ts'
import { NO_FLAGS } from '../../../src/cli/command.ts'
import { withAdminContext } from '../../../src/cli/contexts/admin-context.ts'
import { getContextPath } from '../../../src/cli/contexts/context-file.ts'
import { getEndpointLogin } from '../../../src/cli/contexts/endpoint-login.ts'
import { readAgentWithListener } from '../../../src/cli/install/change-listeners.ts'
import { LOCAL_MACHINE } from '../../../src/cli/install/machine.ts'
import { apiConfig } from '../../../src/cli/api/settings.ts'
import { loadCommand, loadConfig } from '../../../src/config/read/load-config.ts'
import { section } from '../../../src/config/schema/section.ts'
import { text } from '../../../src/config/schema/text-fields.ts'
import { MADE_UP, StoredState } from '../../releases/stored-state.ts'
import { settingsFile } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'

/** Commands that read the files of an earlier release's `piko login` and `piko install`. */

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
    const source = loadCommand({ root: apiConfig, flags: NO_FLAGS, argv: [], env })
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
  })
})

test.each(StoredState.having('host'))(
  'adding a listener to an agent installed by $version keeps its listeners and secrets',
  (stored) => {
    const inHost = (method) => (path) => LOCAL_MACHINE[method](stored.path(join('host', path)))
    const [stat, list, read] = ['stat', 'list', 'read'].map(inHost)
    const unit = String(read('/etc/systemd/system/piko-agent@pump.service'))
    const { names, privateFiles } = readAgentWithListener({
      argv: ['tcp', 'pump--db', '5432', /--connect\.url=[^\s"]+/.exec(unit)[0]],
      installFlags: section({ name: text({ ifEmpty: 'refused', help: '' }) }),
      env: {},
      cwd: '/',
      machine: { stat, list, read, realPath: (path) => path },
    })
    expect(names.unit).toBe('piko-agent@pump.service')
    const password = String(privateFiles.get('listener-0.password-file'))
    expect(password).toBe(MADE_UP.passphrase)

    const passwordFile = settingsFile(password)
    const loadListeners = (yaml) => {
      const file = settingsFile(String(yaml).replace(/[^"]*\.password-file/, passwordFile))
      return loadConfig(agentConfig, { file }).listeners
    }
    const installed = loadListeners(read(/\/etc\/\S+listeners\.yaml/.exec(unit)[0]))
    expect(installed.map(({ protocol }) => protocol)).toEqual(['http', 'tcp', 'network'])
    expect(loadListeners(privateFiles.get('listeners.yaml'))).toEqual([
      ...installed,
      expect.objectContaining({ endpointId: 'pump--db' }),
    ])
  },
)
