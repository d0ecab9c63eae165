import { expect, test } from 'vitest'
import { settingsFile } from '#test/support/piko/piko.ts'
import { agentConfig, agentHttpConfig, fromHttpConfig } from '#agent/settings.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { readAgentWithListener, readAgentWithoutListener } from './change-listeners.ts'
import { describeUpgrade } from './describe-upgrade.ts'
import { readInstallation } from './installation.ts'
import { readInstalledAgents } from './installed-agents.ts'
import { compareListeners } from './listener-changes.ts'
import { planInstall } from './service-plan.ts'
import { formatSteps } from './systemd.ts'

const installFlags = section({ name: text({ ifEmpty: 'refused', help: '' }) })
const SSH = 'tcp pump--ssh 22'
const SITE = 'network site --allow=10.0.0.1:1,10.0.0.2:1'
const THIS_BUILD = { version: '9.0.0', isThisBuild: true, keepsNode: true }

/** A machine in memory, which keeps the files that installations write. */
function device(files = {}, keptProgram = THIS_BUILD) {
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
    const requested = readAgentWithListener({ argv, installFlags, env, cwd: '/', machine })
    const installed = readInstallation(requested.names, machine)
    const listenerChanges = compareListeners(requested, machine)
    const service = { ...requested, listenerChanges, keptProgram: installed && keptProgram }
    const plan = planInstall(service, { file: '/piko', node: undefined }, machine)
    const summary = describeUpgrade(service, installed, machine)
    const { reload, prepare, trial, commit } = plan
    const steps = reload ? [...reload.write, ...reload.commit] : [...prepare, ...trial, ...commit]
    for (const step of steps) {
      if ('file' in step) files[step.file] = step.content
      const removed = step.command?.[0] === 'rm' ? step.command.slice(1) : []
      for (const path of Object.keys(files))
        if (removed.some((top) => `${path}/`.startsWith(`${top}/`))) delete files[path]
    }
    return { ...service, reload, summary, script: formatSteps(steps) }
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

const EU = '--connect.url=https://eu.test'
const EU_KEY = { PIKO_JOIN_KEY: 'eu' }

test.each([SITE, 'http site 8080'])('a second region does not replace "%s"', (line) => {
  const { install } = device()
  install(line)
  expect(() => install(line, [EU], EU_KEY)).toThrow(/"--name site-2".*"--name site"/)
  install(line, [EU, '--name=site-2'], EU_KEY)
  expect(install(line, [EU], { PIKO_JOIN_KEY: '' }).names.unit).toBe('piko-agent@site-2.service')
  expect(install(line).names.unit).toBe('piko-agent@site.service')
})

test.each([
  [[EU], {}],
  [[EU, '--name=site'], EU_KEY],
])('an agent moves with %j and %j', (flags, variables) => {
  const { install } = device()
  install(SITE)
  const { names, argv } = install(SITE, flags, variables)
  expect([names.unit, argv]).toEqual(['piko-agent@site.service', expect.arrayContaining([EU])])
})

const ACME = '--connect.tenant-id=acme'
const OTHER_KEY = { PIKO_JOIN_KEY: 'other' }
const enrolledIn = (tenant) => ({
  '/var/lib/piko-agent-site/agent.receipt': JSON.stringify({ tenant_id: tenant }),
})

test.each([
  ['http site 8080', '', [], [ACME]],
  [SITE, '', [], [ACME]],
  [SITE, 'acme', [ACME], []],
  [SITE, 'globex', [], [ACME]],
])('"%s" of the tenant %j keeps its identity from another tenant', (line, tenant, own, other) => {
  const { install } = device(enrolledIn(tenant))
  install(line, own)
  expect(() => install(line, other, OTHER_KEY)).toThrow('"--name site-2"')
  const { stateDir } = install(line, [...other, '--name=site-2'], OTHER_KEY)
  expect(stateDir).toBe('/var/lib/piko-agent-site-2')
})

test("a tenant's agent keeps its service, whether or not a command names the tenant", () => {
  const { install } = device(enrolledIn('acme'))
  install(SITE)
  for (const [line, flags, variables] of [
    [SITE, [], OTHER_KEY],
    ['tcp site--ssh 22', [ACME], OTHER_KEY],
    ['tcp site--db 5432', [], { PIKO_JOIN_KEY: '' }],
  ])
    expect(install(line, flags, variables).stateDir).toBe('/var/lib/piko-agent-site')
})

const NARROWED = 'network site --allow=10.0.0.1:1'
const TOKEN = { PIKO_JOIN_KEY: '', PIKO_TOKEN: 'token' }
const build = (version) => ({ version, isThisBuild: false, keepsNode: true })

test.each([
  ['reload', SITE, NARROWED],
  ['reload', SITE, SITE],
  ['reload', SITE, 'tcp site--ssh 22'],
  ['reload', SITE, NARROWED, {}, build('0.6.0')],
  ['restart', SITE, 'tcp site--app unix:/tmp/app.sock'],
  ['restart', SITE, `${SITE} --workers=2`],
  ['restart', 'http pump 8080', SSH],
  ['restart', NARROWED, SITE, TOKEN],
  ['kill', SITE, NARROWED, TOKEN],
  ['kill', SITE, `${NARROWED} --workers=2`],
  ['kill', SITE, NARROWED, {}, build('0.5.0')],
])('%s: from "%s" to "%s" %j %j', (action, first, second, variables = {}, program = THIS_BUILD) => {
  const { install } = device({ '/usr/local/bin/piko': '' }, program)
  install(first, [], variables)
  const { reload, script } = install(second, [], variables)
  expect(reload ? 'reload' : script.includes('systemctl kill') ? 'kill' : 'restart').toBe(action)
  expect(script).not.toMatch(/ \/piko |bin\/piko/)
})

test('the summary names each change of access, or says that there is none', () => {
  const { install } = device()
  install(SITE)
  expect(install(SITE).summary).toBe(
    'piko-agent@site.service keeps version 9.0.0.\n  Nothing changes.\n',
  )
  expect(install(`${NARROWED},db:1`).summary.trim().split('\n  ').slice(1)).toEqual([
    'Set:       listener site',
    'Removed:   access to 10.0.0.2:1 on site',
    'Added:     access to db:1 on site',
  ])
})

test('a reload that is interrupted after any step leaves the old listeners or the new ones', () => {
  const files = {}
  const { install, machine } = device(files)
  install(SSH)
  install('http pump 8080 --password=old')
  const before = { ...files }
  expect(install('http pump 8080 --password=old').listenerChanges).toBeUndefined()
  const { write } = install('http pump 8080 --password=new').reload
  Object.assign(files, before)
  const passwords = write.map(({ file, content }) => {
    files[file] = content
    const path = readInstalledAgents(machine)[0].listeners[1].flags[0].split('=')[1]
    expect(files[write.at(-1).file]).toContain(`"password_file": "${path}"`)
    return String(files[path])
  })
  expect(passwords).toEqual(['old', 'old', 'new'])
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
