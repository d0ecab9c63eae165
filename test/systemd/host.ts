import assert from 'node:assert/strict'
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll } from 'vitest'
import { eventually } from '../support/runner/eventually.ts'

const { PIKO_SYSTEMD_ROOT = '', PIKO_SYSTEMD_GROUPS = '' } = process.env

/** The test's own address, which the node's machine shares. */
export const NODE_ADDRESS = '198.18.0.1'

/** The normal user of each machine. Like a cloud image's, it may use sudo without a password. */
export const USER = 'ann'
export const HOME = join('/home', USER)

const ip = (line: string) => execFileSync('ip', line.split(' '))

/** Creates the bridge between the machines, unless an earlier test file did. */
export function makeNetwork(): void {
  if (ip('link show type bridge').length > 0) return
  ip('link add lan type bridge')
  ip(`address add ${NODE_ADDRESS}/24 dev lan`)
  ip('link set lan up')
}

/** The machines that the current test file attached to the bridge. */
const attached: { name: string; number: number }[] = []

// All files share the bridge, so each frees its names and addresses, after its own hooks have run.
afterAll(() => {
  for (const { name, number } of attached) {
    ip(`link delete to-${number}`)
    ip(`netns delete ${name}`)
  }
})

/** A machine with Debian and its systemd, in a container. scripts/test-systemd.sh prepares it. */
export class Host {
  readonly root = join(mkdtempSync(join(tmpdir(), 'piko-host-')), 'root')
  private readonly name: string
  private readonly network: string[] = []
  private container: ChildProcess | undefined
  private systemdPid = ''

  protected constructor(name: string) {
    this.name = name
  }

  /** Without `number`, the last of its address, the machine is in the network of the test. */
  static async create(name: string, number?: number) {
    const host = new this(name)
    // A synchronous copy would stall the servers that concurrent tests run.
    await promisify(execFile)('cp', ['-a', '--reflink=auto', PIKO_SYSTEMD_ROOT, host.root])
    host.save('/etc/hostname', `${name}\n`)
    host.addUser()
    if (number !== undefined) host.attach(number)
    return host
  }

  private addUser(): void {
    execFileSync('chroot', [this.root, 'useradd', '--create-home', '--shell=/bin/bash', USER])
    this.save(`/etc/sudoers.d/${USER}`, `${USER} ALL=(ALL) NOPASSWD:ALL\n`)
  }

  private attach(number: number): void {
    const { name } = this
    ip(`netns add ${name}`)
    ip(`link add to-${number} master lan up type veth peer eth0 netns ${name}`)
    attached.push({ name, number })
    ip(`-n ${name} address add 198.18.0.${number}/24 dev eth0`)
    for (const link of ['lo', 'eth0']) ip(`-n ${name} link set ${link} up`)
    this.network.push(`--network-namespace-path=/run/netns/${name}`)
  }

  save(path: string, content: string): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true })
    writeFileSync(join(this.root, path), content)
  }

  /** Reads a file as the running machine sees it, including its mounts. */
  read(path: string): string {
    return readFileSync(join('/proc', this.systemdPid, 'root', path), 'utf8')
  }

  has(path: string): boolean {
    return existsSync(join('/proc', this.systemdPid, 'root', path))
  }

  copy(from: string, path: string): void {
    cpSync(from, join(this.root, path), { recursive: true, dereference: true })
  }

  /** Installs Node and npm for all users, or in USER's home directory as nvm does. */
  installNode(location: 'system' | 'home'): void {
    const prefix = location === 'system' ? '/usr' : `${HOME}/.nvm/versions/node/${process.version}`
    const npm = realpathSync(join(dirname(process.execPath), 'npm'))
    this.copy(process.execPath, `${prefix}/bin/node`)
    this.copy(join(npm, '../..'), `${prefix}/lib/node_modules/npm`)
    symlinkSync('../lib/node_modules/npm/bin/npm-cli.js', join(this.root, prefix, 'bin/npm'))
    if (location === 'system') return
    this.save(`${HOME}/.profile`, `PATH=${prefix}/bin:$PATH\n`)
    execFileSync('chroot', [this.root, 'chown', '-R', `${USER}:`, HOME])
  }

  async boot(): Promise<void> {
    const groups = PIKO_SYSTEMD_GROUPS.split(' ').map(
      (top) => `group=$(mktemp -d ${top}/XXXXXX); echo $$ > $group/cgroup.procs`,
    )
    const flags = `--boot --register=no --keep-unit --console=passive --link-journal=no --quiet
      --resolv-conf=off --machine=${this.name}`.split(/\s+/)
    const nspawn = ['systemd-nspawn', '-D', this.root, ...flags, ...this.network]
    const script = [...groups, 'exec unshare --mount "$@"'].join('; ')
    const container = spawn('sh', ['-ec', script, '-', ...nspawn], {
      stdio: ['ignore', 'ignore', 'inherit'],
    })
    this.container = container
    await eventually(async () => {
      const children = `/proc/${container.pid}/task/${container.pid}/children`
      this.systemdPid = readFileSync(children, 'utf8').trim()
      // Before that, the process may still be in the namespaces of the test.
      assert.equal(readFileSync(`/proc/${this.systemdPid}/comm`, 'utf8'), 'systemd\n')
      assert.match((await this.run('systemctl is-system-running')).output, /running|degraded/)
    })
  }

  async powerOff(): Promise<void> {
    const { container } = this
    if (container === undefined || container.exitCode !== null) return
    // systemd-nspawn then asks its systemd for an orderly end.
    container.kill('SIGTERM')
    await once(container, 'exit')
  }

  /** Kills all of the machine's processes at once. */
  async cutPower(): Promise<void> {
    process.kill(Number(this.systemdPid), 'SIGKILL')
    await once(this.container, 'exit')
  }

  /** Returns a command that runs its arguments in a login shell, in the user's home directory. */
  enter(user: string): string[] {
    const login = ['setpriv', `--reuid=${user}`, `--regid=${user}`, '--init-groups', '--reset-env']
    const shell = ['bash', '--login', '-c', 'cd; exec "$@"', '-']
    return ['nsenter', '--all', '--target', this.systemdPid, ...login, ...shell]
  }

  /** Runs a script in a login shell, in the user's home directory. */
  async run(script: string, user = 'root'): Promise<{ code: number; output: string }> {
    const [program, ...args] = this.enter(user)
    const child = spawn(
      program,
      [...args, 'bash', '-o', 'pipefail', '-ec', `exec 2>&1; ${script}`],
      {
        env: { PATH: '/usr/local/bin:/usr/sbin:/usr/bin' },
        stdio: ['ignore', 'pipe', 'ignore'],
      },
    )
    const [chunks, [code]] = await Promise.all([child.stdout.toArray(), once(child, 'exit')])
    return { code, output: chunks.join('').trim() }
  }

  /** The output of a script that has to succeed. */
  async must(script: string, user = 'root'): Promise<string> {
    const { code, output } = await this.run(script, user)
    if (code !== 0) throw new Error(`${this.name}: ${script}\nended with ${code}:\n${output}`)
    return output
  }
}
