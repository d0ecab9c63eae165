import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { onTestFinished } from 'vitest'
import { makeStateDir } from './state-directory.ts'

const NAMESPACES = ['--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
const HOME = '/run/home'

/** Stand-ins for systemd's commands. They run no service, and call every unit ready. */
const SYSTEMD_COMMANDS = {
  systemctl: String.raw`case $1 in
    --version) echo 'systemd 257' ;;
    restart) case $* in *.service) echo >>/run/restarts ;; esac ;;
    show) printf 'Type=notify\nSubState=running\nStatusText=ready\nMainPID=0\n' ;;
  esac`,
  'systemd-run': '[ "$1" = --scope ] || exit 0; shift 3; exec "$@"',
  'systemd-sysusers': 'set -- $2; id $2 >/dev/null 2>&1 || useradd --system --user-group $2',
  'systemd-cat': '',
  journalctl: '',
}

const SETUP = `umask 022; mount -t tmpfs none "$0"; cd "$0"; touch node; mount --bind "$1" node
  for path in etc usr var/lib; do
    mkdir -p upper/$path work/$path
    mount -t overlay -o lowerdir=/$path,upperdir=upper/$path,workdir=work/$path none /$path
  done
  for path in /usr/local /run; do mount -t tmpfs -o mode=755 none $path; done
  mkdir -p /run/systemd/system /etc/systemd/system ${HOME}; touch /run/restarts
  rm -f /usr/bin/node
  for path in /usr/bin/node ${HOME}/node; do touch $path; mount --bind node $path; done
  echo ready; exec cat`

export function whyNoInstallHost(): string | undefined {
  if (process.getuid?.() !== 0 || spawnSync('unshare', [...NAMESPACES, 'true']).status !== 0)
    return 'mount and PID namespaces need root'
  if (spawnSync('busybox').error) return 'BusyBox is not installed (apt-get install busybox)'
  return undefined
}

/**
 * A machine for the real installer and updater, whose changes stay in memory. It shares this
 * machine's network, and has the system's `node` and a private `./node`. Tests of what systemd does
 * belong in test/systemd.
 */
export class InstallHost {
  private readonly pid: number

  private constructor(pid: number) {
    this.pid = pid
  }

  static async start(): Promise<InstallHost> {
    const args = [...NAMESPACES, 'sh', '-ec', SETUP, makeStateDir(), process.execPath]
    const child = spawn('unshare', args, { stdio: ['pipe', 'pipe', 'inherit'] })
    const closed = once(child, 'close')
    onTestFinished(async () => {
      child.kill('SIGKILL')
      await closed
    })
    await Promise.race([
      once(child.stdout, 'data'),
      closed.then(() => Promise.reject(new Error('the host did not start'))),
    ])
    const host = new InstallHost(child.pid)
    await host.must(`cd /usr/bin; rm -f ${Object.keys(SYSTEMD_COMMANDS).join(' ')}`)
    for (const [name, script] of Object.entries(SYSTEMD_COMMANDS))
      host.save(`/usr/bin/${name}`, `#!/bin/sh\n${script}\n`)
    return host
  }

  /** Writes an executable file. A relative path starts in the directory where commands run. */
  save(path: string, content: string | Buffer): void {
    writeFileSync(this.resolve(path), content, { mode: 0o755 })
  }

  countRestarts(): number {
    return readFileSync(this.resolve('/run/restarts')).length
  }

  async run(script: string): Promise<{ code: number; output: string }> {
    const namespaces = `/proc/${this.pid}/ns`
    const enter = [`--mount=${namespaces}/mnt`, `--pid=${namespaces}/pid_for_children`]
    const child = spawn('nsenter', [...enter, 'sh', '-ec', `exec 2>&1; cd ${HOME}; ${script}`], {
      env: { PATH: '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' },
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'close')])
    return { code, output }
  }

  async must(script: string): Promise<string> {
    const { code, output } = await this.run(script)
    if (code !== 0) throw new Error(`${script} exited with ${code}: ${output}`)
    return output
  }

  /** Replaces every command that BusyBox has, including the shell. */
  async useBusyBox(): Promise<void> {
    await this.must(`cp "$(command -v busybox)" /run/busybox
      for name in $(busybox --list); do /run/busybox ln -sf /run/busybox /usr/bin/$name; done`)
  }

  private resolve(path: string): string {
    return `/proc/${this.pid}/root${path.startsWith('/') ? '' : `${HOME}/`}${path}`
  }
}
