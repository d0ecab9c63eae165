import { expect, test } from 'vitest'
import { settingsFile } from '#test/support/piko/piko.ts'
import { agentConfig, agentHttpConfig, fromHttpConfig } from '#agent/settings.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { readAgentWithListener, readAgentWithoutListener } from './change-listeners.ts'
import { readInstalledAgents } from './installed-agents.ts'
import { planInstall } from './service-plan.ts'

const installFlags = section({ name: text({ ifEmpty: 'refused', help: '' }) })
const SSH = 'tcp pump--ssh 22'

/** A machine in memory, which keeps the files that installations write. */
function device(files = {}) {
  const machine = {
    stat: (path) => (path in files ? { mode: 0o100644, uid: 0, gid: 0 } : undefined),
    realPath: (path) => path,
    list: (directory) =>
      Object.keys(files)
        .filter((path) => path.startsWith(`${directory}/`))
        .map((path) => path.slice(directory.length + 1).split('/')[0]),
    read: (path) => (path in files ? Buffer.from(files[path]) : undefined),
  }
  const install = (line, flags = [], variables = {}) => {
    const argv = ['--connect.url=https://piko.test', ...line.split(' '), ...flags]
    const env = { PIKO_JOIN_KEY: 'key', ...variables }
    const service = readAgentWithListener({ argv, installFlags, env, cwd: '/', machine })
    const { trial, commit } = planInstall(service, { file: '/piko', node: undefined }, machine)
    for (const step of [...trial, ...commit]) if ('file' in step) files[step.file] = step.content
    return service
  }
  return { machine, install }
}

const listenersOf = ({ privateFiles }) =>
  loadConfig(agentConfig, { file: settingsFile(privateFiles.get('listeners.yaml')) }).listeners

test('adding and removing a listener keeps the settings of the agent and its other listeners', () => {
  const { install, machine } = device()
  const flags = [
    String.raw`--labels=a=%n $b "c" \d`,
    '--hosts=a.test,b.test',
    '--hosts=c.test',
    '--access-log.disable',
    '--timeout=7s',
  ]
  const https_proxy = 'http://a:$"@proxy.test'
  install('http pump 8080 --connect.tunnels=1 --grace-period=5s', flags, { https_proxy })
  const both = install(`${SSH} --workers=2`)
  const [web] = fromHttpConfig(loadConfig(agentHttpConfig, { argv: flags }), [
    { endpointId: 'pump', addr: '8080' },
  ]).listeners
  expect(listenersOf(both)).toMatchObject([web, { protocol: 'tcp', addr: '22', hosts: [] }])
  const rest = readAgentWithoutListener(readInstalledAgents(machine)[0], 'pump', machine)
  expect(listenersOf(rest)).toMatchObject([{ endpointId: 'pump--ssh' }])
  for (const { argv, variables, gracePeriodMs } of [both, rest]) {
    expect(argv).toEqual(expect.arrayContaining(['--connect.tunnels=1', '--workers=2']))
    expect([variables.get('https_proxy'), gracePeriodMs]).toEqual([https_proxy, 5_000])
  }
})

test.each([
  [`${SSH} --connect.url=https://PIKO.test:443/`, 'pump'],
  ['tcp shared 22 --connect.name=pump', 'pump'],
  ['tcp shared 22 --state-dir=/var/lib/piko-agent-pump', 'pump'],
  ['tcp valve 22', 'valve'],
  [`${SSH} --connect.name=valve`, 'pump--ssh'],
  [`${SSH} --connect.url=https://other.test`, 'pump--ssh'],
  [`${SSH} --connect.tenant-id=acme`, 'pump--ssh'],
  [`${SSH} --name=own`, 'own'],
])('beside the agent pump, "%s" goes to the service %s', (line, name) => {
  const { install } = device()
  install('http pump 8080')
  expect(install(line).names.unit).toBe(`piko-agent@${name}.service`)
})

test.each([
  [`${SSH} --name=own --state-dir=/var/lib/piko-agent-pump`, 'belongs to piko-agent@pump'],
  ['http pump 8080', 'was installed with --password-file'],
  ['http pump 8080 --connect.name=valve', 'would drop the listeners'],
  ['network pump--lan', 'requires --allow'],
])('with two listeners installed, "%s" is rejected', (line, message) => {
  const { install } = device()
  install('http pump 8080 --password=s3cret')
  expect(String(install(SSH).privateFiles.get('listener-0.password-file'))).toBe('s3cret')
  expect(() => install(line)).toThrow(message)
})

test("an operator's configuration file is never replaced to add a listener", () => {
  const yaml = 'connect: { name: pump }\nlisteners: [{ endpoint_id: pump, addr: 80 }]'
  const file = settingsFile(yaml)
  const { install } = device({ [file]: yaml })
  install('--name=shop', [`--config.path=${file}`])
  expect(() => install(SSH)).toThrow(`add the listener to ${file}`)
})

test('an identity that was enrolled for another endpoint is reused after an uninstall', () => {
  const { install } = device({ '/var/lib/piko-agent-pump/agent.name': 'pump\n' })
  expect(install(SSH).stateDir).toBe('/var/lib/piko-agent-pump')
})
