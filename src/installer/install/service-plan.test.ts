import { generateKeyPairSync } from 'node:crypto'
import { mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { run } from '#cli/run.ts'
import { describeUpgrade } from './describe-upgrade.ts'
import { readInstallation } from './installation.ts'
import type { Machine } from './machine.ts'
import { getAgentServiceNames, SERVER_SERVICE_NAMES } from './service-names.ts'
import { planInstall } from './service-plan.ts'
import type { Service } from './service.ts'
import { planUninstall } from './uninstall-plan.ts'
import { checkSystemdVersion, formatSteps } from './systemd.ts'
import { INSTALL_MARKER } from './unit-file.ts'

/** The home directories of root and of another user. */
const [ROOT, HOME] = ['/root', join('/home', 'ann')]
const UNIT = '/etc/systemd/system/piko-server.service'

/** Fake files by path: a mode, a mode and a group, or world-readable content. */
function machineOf(files: Record<string, number | string | [number, number]>): Machine {
  return {
    stat(path) {
      const file = files[path]
      const [mode, gid = 0] = typeof file === 'string' ? [0o644] : [file].flat()
      return file === undefined ? undefined : { mode, uid: 0, gid }
    },
    realPath: (path) => path,
    list: (folder) =>
      Object.keys(files).flatMap((path) =>
        path.startsWith(`${folder}/`) ? [path.slice(folder.length + 1)] : [],
      ),
    read: (path) => (typeof files[path] === 'string' ? Buffer.from(files[path]) : undefined),
  }
}

/** The plan for a node of `piko init` in `dir`, as text. */
function planOf(dir: string, files = {}, changes: Partial<Service> = {}, program = {}) {
  const names = ['server.yaml', 'public.pem', 'signing.pem', 'admin.pem', 'admin.token']
  const ofInit = Object.fromEntries(names.map((name) => [`${dir}/${name}`, 0o600]))
  const service: Service = {
    names: SERVER_SERVICE_NAMES,
    argv: ['server'],
    privateFiles: new Map(),
    variables: new Map(),
    cwd: '/',
    configFile: `${dir}/server.yaml`,
    referencedFiles: [`${dir}/public.pem`],
    stateDir: `${dir}/state`,
    gracePeriodMs: 120_000,
    isClusterNode: false,
    socketAddresses: [],
    unixSockets: [],
    notes: [],
    ...changes,
  }
  const machine = machineOf({ '/root': 0o700, [dir]: 0o700, ...ofInit, ...files })
  const programFiles = { file: `${ROOT}/piko.cjs`, node: '/usr/bin/node', ...program }
  const plan = planInstall(service, programFiles, machine)
  const steps = [...plan.prepare, ...plan.trial, ...plan.commit]
  const changed = steps
    .flatMap((step) =>
      'command' in step && step.command[0].startsWith('ch') ? [step.command.at(-1)] : [],
    )
    .filter((path) => !path.startsWith('/usr/local/'))
  const summarize = () =>
    describeUpgrade(service, readInstallation(service.names, machine), machine)
  return { ...plan, text: formatSteps(steps), changed: [...new Set(changed)], summarize }
}

describe('systemd install plan for a server node', () => {
  test.each([
    [`${ROOT}/piko`, ['TemporaryFileSystem="/root:ro"', `BindReadOnlyPaths="-${ROOT}/piko"`]],
    [`${HOME}/100%`, [`BindReadOnlyPaths="-${HOME}/100%%"`]],
    ['/srv/closed/piko', ['TemporaryFileSystem="/srv/closed:ro"', '"-/srv/closed/piko"']],
    ['/etc/piko', ['BindPaths="/etc/piko/state"', 'TimeoutStopSec=130s']],
  ])(
    'with the config in %s, the service gets access only to the files that the settings reference',
    (dir, lines) => {
      const { text, commit, changed, notes } = planOf(dir, { '/srv/closed': 0o700 })
      expect(changed).toEqual(['', '/server.yaml', '/public.pem', '/state'].map((end) => dir + end))
      for (const line of lines) expect(text).toContain(line)
      expect(
        formatSteps(commit).match(/InaccessiblePaths=.*(signing\.pem|admin\.pem|admin\.token)/g),
      ).toHaveLength(3)
      expect(notes).toEqual([])
    },
  )

  test('a home directory is never made accessible to the service or mounted as a whole', () => {
    const { text, changed, notes } = planOf('/root')
    expect(changed).toEqual([`${ROOT}/server.yaml`, `${ROOT}/public.pem`, `${ROOT}/state`])
    expect(text).not.toContain('"-/root"')
    expect(notes[0]).toContain(`${ROOT}/server.yaml is mounted as a single file`)
  })

  test('files outside the config directory, or owned by another group, keep their permissions', () => {
    const files = { '/etc/ssl/key': 0o600, '/etc/piko/tls.key': [0o640, 77] }
    const { changed, notes } = planOf('/etc/piko', files, { referencedFiles: Object.keys(files) })
    expect(changed).toEqual(['/etc/piko', '/etc/piko/server.yaml', '/etc/piko/state'])
    expect(notes).toHaveLength(2)
  })

  test('the service is stopped before file ownership changes', () => {
    const { text } = planOf('/etc/piko', { [UNIT]: INSTALL_MARKER })
    expect(text).toMatch(/systemctl stop [^]*chown -R -P -h/)
    expect(text).not.toContain('before-install')
  })

  test('an upgrade does not stop the service ahead of its restart', () => {
    const owned = { '/etc/passwd': 'piko-server:x:0:0', '/etc/piko/state': 0o700 }
    const { text } = planOf('/etc/piko', { [UNIT]: INSTALL_MARKER, ...owned })
    expect(text).not.toMatch(/systemctl stop|chown/)
  })

  test.each([
    ['connect.token-file', '', '--connect.token-file'],
    ['environment', 'PIKO_JOIN_KEY="a"\nHTTPS_PROXY="b"\n', 'HTTPS_PROXY'],
  ])(
    'a reinstall fails instead of dropping the secrets previously installed in %s',
    (name, content, lost) => {
      const files = { [UNIT]: INSTALL_MARKER, [`/etc/piko-server.d/${name}`]: content }
      expect(() => planOf('/etc/piko', files)).toThrow(`was installed with ${lost}; pass`)
      const again = { privateFiles: new Map([[name, '']]), variables: new Map([[lost, 'c']]) }
      expect(planOf('/etc/piko', files, again).text).toContain('systemctl enable')
    },
  )

  test.each(['--connect.proxy-url=http://proxy', '--connect.proxy-url-file=/etc/proxy'])(
    'a reinstall with %s does not need the variables that an older install.sh copied the flag to',
    (flag) => {
      const copies = 'https_proxy="http://proxy"\nhttp_proxy="http://proxy"\n'
      const files = { [UNIT]: INSTALL_MARKER, '/etc/piko-server.d/environment': copies }
      expect(planOf('/etc/piko', files, { argv: [flag] }).text).toContain('systemctl enable')
      expect(() => planOf('/etc/piko', files)).toThrow('installed with https_proxy, http_proxy')
    },
  )

  test('a hand-written systemd unit is backed up, and the install fails if state_dir differs from the directory that unit used', () => {
    const files = { [UNIT]: '--state-dir ${STATE_DIRECTORY}', '/var/lib/piko/records.json': '' }
    expect(() => planOf('/etc/piko', files)).toThrow('set state_dir to /var/lib/piko')
    const { text } = planOf('/etc/piko', files, { stateDir: '/var/lib/piko' })
    expect(text).toMatch(/^cp .*before-install\n[^]*StateDirectory=piko\n/m)
  })

  test.each(['/etc/piko', '/etc', '/var/lib'])(
    '%s is rejected as the state directory',
    (stateDir) => {
      const files = { '/var/lib/dpkg': 0o755, '/etc/piko/records.json': '' }
      expect(() => planOf('/etc/piko', files, { stateDir })).toThrow('a dedicated directory')
    },
  )

  test('an apostrophe in a mounted path gets a note', () => {
    expect(planOf(`${HOME}/it's`).notes).toEqual([expect.stringContaining('apostrophe')])
  })

  test('a file path cannot inject a line into the systemd unit', () => {
    expect(() => planOf(`${ROOT}/a\nUser=root`)).toThrow('a systemd unit cannot refer to')
  })

  const loading = (library) => ({ '/proc/self/maps': `7f00-7f01 r-xp 0 fe:00 12   ${library}\n` })
  test.each([
    ['/usr/bin/node', loading('/usr/lib/libnode.so.115'), '/usr/bin/node'],
    ['/opt/conda/bin/node', loading('/opt/conda/lib/libnode.so.127'), '/opt/conda/bin/node'],
    ['/snap/node/12/bin/node', loading('/snap/node/12/lib/a.so'), '/snap/node/current/bin/node'],
  ])('the service links to the Node at %s', (node, files, target) => {
    expect(planOf('/etc/piko', files, {}, { node }).text).toContain(`ln -s ${target} `)
  })

  test.each([
    [`${HOME}/.nvm/bin/node`, {}],
    ['/tmp/download/node', {}],
    ['/usr/local/nvm/v22.1.0/bin/node', {}],
    ['/snap/node/12/bin/node', loading('/snap/core22/7/usr/lib/libc.so.6')],
    ['/usr/local/bin/node', { '/usr/local/bin': [0o775, 50] }],
  ])('the service and /usr/local/bin/piko use a copy of the Node at %s', (node, files) => {
    const { text } = planOf('/etc/piko', files, {}, { node })
    expect(text).toContain(`--remove-destination ${node} /usr/local/lib/piko/piko-server.a/node`)
    expect(text).toContain('exec /usr/local/lib/piko/node /usr/local/lib/piko/piko "$@"')
  })

  test('a Node that loads libraries from a home directory is rejected', () => {
    const [node, library] = [`${HOME}/brew/node/bin/node`, `${HOME}/brew/lib/libuv.so.1`]
    expect(() => planOf('/etc/piko', loading(library), {}, { node })).toThrow(`needs ${library}`)
  })

  test('uninstall removes only the systemd units that "piko install" wrote, and keeps the state directory', () => {
    const { steps } = planUninstall(SERVER_SERVICE_NAMES, machineOf({ [UNIT]: INSTALL_MARKER }))
    expect(formatSteps(steps)).toContain(`rm -rf ${UNIT} /etc/piko-server.d\n`)
    expect(() => planUninstall(SERVER_SERVICE_NAMES, machineOf({ [UNIT]: '' }))).toThrow(
      'was not installed by piko install',
    )
  })
})

describe('upgrades', () => {
  const unitOf = (command: string) => `${INSTALL_MARKER}\nExecStart=${command}\n`
  const SHARED = /\/usr\/local\/(bin\/piko|lib\/piko\/node)/

  test.each([
    ['/usr/local/bin/piko', /piko-server\.d(?!\.)/],
    ['/usr/local/lib/piko/piko-server.a/piko', /piko-server(\.d)?\.a/],
    ['/usr/local/lib/piko/piko-server.b/piko', /piko-server(\.d)?\.b/],
  ])('an installation at %s is untouched until the new one is on disk', (program, oldFiles) => {
    const secrets = { privateFiles: new Map([['cluster.secret-file', 'a']]) }
    const { text, rollback } = planOf('/etc/piko', { [UNIT]: unitOf(program) }, secrets)
    const [beforeSwitch, afterSwitch] = text.split(`# write ${UNIT}`)
    const [beforeSync, afterSync] = afterSwitch.split('sync -f /etc/systemd/system\n')
    expect(beforeSwitch).toMatch(/sync -f \/usr\/local\/lib\/piko\/.* \/etc\/systemd\/system\n$/)
    for (const files of [oldFiles, SHARED, UNIT]) {
      expect(beforeSwitch + beforeSync + formatSteps(rollback)).not.toMatch(files)
    }
    expect(afterSync).toMatch(oldFiles)
    expect(afterSync).toMatch(SHARED)
  })

  test('a rollback to a hand-written unit restores the owner of its state', () => {
    const { rollback } = planOf('/etc/piko', { [UNIT]: '', '/etc/piko/state': [0o700, 77] })
    expect(formatSteps(rollback)).toMatch(/^systemctl stop .*\nchown .* 0:77 \/etc\/piko\/state/)
  })

  test.each([
    ['/usr', '/usr/local/bin/piko', true],
    [`${ROOT}/.nvm`, '/usr/local/lib/piko/piko-agent@a.a/piko', true],
    [`${ROOT}/.nvm`, '/usr/local/bin/piko', false],
  ])('with npm in %s and another service at %s, piko links to npm: %s', (prefix, other, links) => {
    const file = `${prefix}/lib/node_modules/piko/build/piko.cjs`
    const files = { '/etc/systemd/system/piko-agent@a.service': unitOf(other) }
    const { text, notes } = planOf('/etc/piko', files, {}, { file })
    expect(text.includes(`ln -sf ${file} /usr/local/bin/piko.new`)).toBe(links)
    expect(notes).toHaveLength(links ? 0 : 1)
  })

  test('piko does not link to an npm package that users other than root can replace', () => {
    const file = '/opt/node/lib/node_modules/piko/build/piko.cjs'
    const { text, notes } = planOf('/etc/piko', { '/opt/node': [0o775, 1_000] }, {}, { file })
    expect(text).not.toContain('ln -sf')
    expect(notes).toEqual([expect.stringContaining('users other than root')])
  })

  test('the summary has the changed flags, and only the names of changed secrets', () => {
    const files = {
      [UNIT]: unitOf('/missing/piko server "--a=b c" --workers=1 --key=/etc/piko-server.d/key'),
      '/etc/piko-server.d/key': 'old',
      '/etc/piko-server.d/environment': 'KEPT="a"\nTOKEN="old"\nPIKO_JOIN_KEY="b"\n',
    }
    const { summarize } = planOf('/etc/piko', files, {
      argv: ['server', '--a=b c', '--workers=2', '--key=/etc/piko-server.d.a/key'],
      privateFiles: new Map([['key', 'new']]),
      variables: new Map(Object.entries({ KEPT: 'a', TOKEN: 'new' })),
    })
    expect(summarize().trim().split('\n  ')).toEqual([
      expect.stringContaining('from an unknown version to '),
      'Removed:   --workers=1',
      'Added:     --workers=2',
      'Changed:   the content of --key',
      'Changed:   TOKEN',
      'Removed:   PIKO_JOIN_KEY',
    ])
  })

  test('the summary has no flag values from a hand-written unit', () => {
    const unit = 'ExecStart=/missing/piko server --cluster.secret s3cret \\\n --key=s3cret'
    const summary = planOf('/etc/piko', { [UNIT]: unit }).summarize()
    expect(summary).toMatch(/--cluster.secret\n.*--key\n/)
    expect(summary).not.toContain('s3cret')
  })
})

test('systemd is supported from version 239', () => {
  expect(() => checkSystemdVersion('systemd 237\n+PAM')).toThrow('needs 239 or newer')
  expect(() => checkSystemdVersion('systemd 239 (239-82.el8)\n+PAM')).not.toThrow()
})

test('every agent name maps to a valid, distinct user name', () => {
  const users = ['a.b', 'a-b', 'a'.repeat(63), 'a'.repeat(64)].map(
    (name) => getAgentServiceNames(name).user,
  )
  expect(new Set(users).size).toBe(4)
  for (const user of users) expect(user).toMatch(/^[\w-]{1,31}$/)
})

describe.skipIf(process.platform === 'win32')('piko install --dry-run', () => {
  const folder = mkdtempSync(join(tmpdir(), 'piko-install-'))
  const file = (name: string, content: string): string => {
    writeFileSync(join(folder, name), content, { mode: 0o600 })
    return join(folder, name)
  }
  async function dryRun(argv: readonly string[], env = {}) {
    let text = ''
    const print = (more: string) => (text += more)
    const code = await run(['install', ...argv, '--dry-run'], { env, print, warn: print })
    return { code, text }
  }
  const HTTP = ['agent', 'http', 'planned--ssh', '8080']
  const config = file('agent-planned.yaml', 'listeners: [{ endpoint_id: a, addr: $PORT }]')

  test.each([
    [[...HTTP, '--connect.token', 's3cret'], {}, '--connect.token-file=/etc/piko-agent-'],
    [[...HTTP], { PIKO_TOKEN: 's3cret' }, 'EnvironmentFile='],
    [[...HTTP], { PIKO_JOIN_KEY: 's3cret' }, '--state-dir=/var/lib/piko-agent-planned--ssh'],
    [[...HTTP], { https_proxy: 'http://me:s3cret@proxy' }, 'EnvironmentFile='],
    [[...HTTP, '--request-headers.set', 'x-key: s3cret'], {}, 'the unit file would expose'],
    [[...HTTP, '--request-headers.set', 'Authorization: s3cret'], {}, 'the unit file would expose'],
    [[...HTTP, '--join-key-file', file('key', 's3cret')], {}, '--connect.name=planned '],
    [[...HTTP, `--request-headers.set-from-file=A: ${file('a', 's3cret')}`], {}, 'file=A:/etc/'],
    [['agent', '--labels', 'a=%n $b "c"', 'tcp', 'a', '1'], {}, String.raw`=a=%%n $$b \"c\""`],
    [['agent', 'network', 'a', '--allow', '10.0.0.0/8:80'], {}, 'agent network a --allow='],
    [['agent', '--config.path', config, '--config.expand-env'], { PORT: '1' }, '@planned.service'],
    [['server', '--downloads.dir', folder], {}, `--downloads.dir=${folder}`],
    [['server', '--cluster.secret', 's3cret'.repeat(8)], {}, '--cluster.secret-file=/etc/'],
  ])('a dry run of %j with the environment %j prints no secrets', async (argv, env, expected) => {
    const { text } = await dryRun(argv, env)
    expect(text).toContain(expected)
    expect(text).not.toContain('s3cret')
  })

  test.each([
    [['agent'], 'or use --config.path'],
    [[...HTTP, '--update-group=canary'], 'require --update-key'],
    [[...HTTP, '--update-group=A&b'], 'lowercase letters'],
    [[...HTTP, '--update-key=missing.pub'], 'neither a file nor a public key'],
    [['server', '--state-dir=/usr/local/sbin'], 'is a system directory'],
    [['server', '--state-dir=/usr/local/libexec'], 'is a system directory'],
    [['server', '--state-dir=/usr/local/libexec/piko'], 'is a system directory'],
    [['agent', 'tcp', 'a'], '<addr> is missing'],
    [['agent', 'http', 'a', 'no address'], 'is not a valid address'],
    [['agent', 'http', '../a', '1'], 'set --name'],
    [[...HTTP, '--join-key-file', join(folder, 'missing')], 'has no readable join key'],
    [[...HTTP, '--connect.tls.root-cas', '/dev/null'], 'not a readable regular file'],
    [['server', '--config.path', file('wrong.yaml', 'prox: 1')], 'unknown key "prox"'],
  ])('the arguments %j are rejected before any change is made', async (argv, text) => {
    expect(await dryRun(argv)).toEqual({ code: 2, text: expect.stringContaining(text) })
  })

  test('an update key is a file, PEM or base64, and only a public key adds the timer', async () => {
    const { publicKey, privateKey } = generateKeyPairSync('ed25519')
    const pem = publicKey.export({ type: 'spki', format: 'pem' })
    const plan = async (key) =>
      (await dryRun([...HTTP, '--update-key', key, '--connect.proxy-url=http://a:b@proxy.test']))
        .text
    for (const key of [file('update.pub', pem), pem, pem.split('\n')[1]])
      expect(await plan(key)).toContain('OnUnitInactiveSec=21600s')
    expect(await plan('none')).not.toContain('piko-update')
    const privatePem = privateKey.export({ type: 'pkcs8', format: 'pem' })
    expect(await plan(file('update.pem', privatePem))).toContain('it is a private key')
  })

  const DATABASE = ['server', '--state-url=postgres://db/piko']
  test.each([
    [{ PGPASSWORD: 's3cret' }, /EnvironmentFile=/],
    [{ PGSSLROOTCERT: 'system' }, /EnvironmentFile=/],
    [{ PGSSLKEY: file('db.key', 's3cret') }, /write \S+\/PGSSLKEY/],
    [{ PGPASSFILE: file('pgpass', 's3cret') }, /chmod 400 \S+\/PGPASSFILE/],
    [{ SUDO_USER: 'ann' }, /sudo --preserve-env=/],
  ])('the environment %j matters only to a node with a database', async (env, expected) => {
    const { text } = await dryRun(DATABASE, env)
    expect(text).toMatch(expected)
    expect(text).not.toContain('s3cret')
    expect((await dryRun(['server'], env)).text).not.toMatch(expected)
  })

  test.each(['sslrootcert', 'sslcert', 'sslkey'])(
    'the service can read the %s file',
    async (name) => {
      const url = `postgres://db/piko?${name}=${file(name, '')}`
      const { text } = await dryRun([
        'server',
        '--config.path',
        file('db.yaml', `state_url: ${url}`),
      ])
      expect(text).toMatch(new RegExp(`chmod 'g=r' .*/${name}`))
      expect((await dryRun(['server', '--state-url', url])).text).toContain(
        `${name} were not changed`,
      )
    },
  )

  test.each([
    ['/tmp/app/http.sock', 'BindReadOnlyPaths="-/tmp"'],
    ['/run/app.sock', 'can write to the socket /run/app.sock'],
    [`${HOME}/app.sock`, 'app.sock to /run or /tmp'],
  ])('the plan for an agent covers the Unix socket %s', async (path, expected) => {
    const yaml = file('unix.yaml', `listeners: [{ endpoint_id: a, addr: "unix:${path}" }]`)
    for (const argv of [
      ['tcp', 'a', `unix:${path}`],
      ['--config.path', yaml],
    ])
      expect((await dryRun(['agent', ...argv])).text).toContain(expected)
  })

  const SECRET = `--cluster.secret=${'x'.repeat(40)}`
  test.each([
    [['--proxy.bind-addr=:443'], ['443', '8001']],
    [['--proxy.bind-addr=[::1]:1'], [String.raw`\x5b::1\x5d:1`, '8001']],
    [['--proxy.bind-addr=localhost:1', '--upstream.bind-addr=10.0.0.1:2'], ['10.0.0.1:2']],
    [['--proxy.bind-addr=:0'], ['8001']],
    [
      [SECRET, '--cluster.gossip.bind-addr=127.0.0.1:8003'],
      ['8000', '8001'],
    ],
    [[SECRET], []],
    [['--cluster.join=10.0.0.1'], []],
  ])('a node with %j gets the sockets %j', async (flags, sockets) => {
    const { code, text } = await dryRun(['server', ...flags])
    expect(code).toBe(0)
    expect([...new Set(text.match(/(?<=Wants=piko-server@).*(?=\.socket)/g))]).toEqual(sockets)
  })

  test('a symlink in the state directory does not give the service access to other files', async () => {
    mkdirSync(join(folder, 'state'))
    file('state/records.json', '')
    symlinkSync(file('private', 'x'.repeat(40)), join(folder, 'state/secret'))
    const yaml = `state_dir: ${folder}/state\ncluster: { secret_file: ${folder}/state/secret }`
    const { code, text } = await dryRun(['server', '--config.path', file('server.yaml', yaml)])
    expect(code).toBe(0)
    expect(text).not.toMatch(/\/(private|secret)$/m)
  })
})
