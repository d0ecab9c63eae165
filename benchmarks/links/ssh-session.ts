import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { BenchError } from '../bench-error.ts'
import { HOSTS } from './packet-link.ts'
import type { Address, Path } from './path.ts'

/** sshd starts itself again for each connection, and needs its whole path for that. */
export const SSHD = '/usr/sbin/sshd'

const LOGIN_MS = 30_000
const RETRY_MS = 500

/** A session of OpenSSH that runs `cat` on the far side, with OpenSSH's default timers. */
export class SshSession {
  private readonly ssh: ChildProcessWithoutNullStreams
  private readonly lines: AsyncIterator<string>
  private complaints = ''

  /** Starts an sshd behind the contender, and logs in. Host and user have the same new key. */
  static async open(path: Path): Promise<SshSession> {
    const [key, config] = [join(path.folder, 'key'), join(path.folder, 'sshd_config')]
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key])
    const settings = [
      `ListenAddress ${HOSTS.far}:22`,
      `HostKey ${key}`,
      `AuthorizedKeysFile ${key}.pub`,
      'AuthenticationMethods publickey',
      'StrictModes no',
      'PidFile none',
      // The shell would otherwise run the user's start-up files.
      `SetEnv HOME=${path.folder}`,
    ]
    writeFileSync(config, `${settings.join('\n')}\n`)
    // sshd needs this empty folder, which its service would make.
    mkdirSync('/run/sshd', { recursive: true })
    path.startOnFarSide('sshd', [SSHD, '-D', '-e', '-f', config])
    const address = await path.expose({ id: 'ssh', protocol: 'tcp' }, { host: HOSTS.far, port: 22 })

    const deadlineMs = performance.now() + LOGIN_MS
    for (;;) {
      await delay(RETRY_MS)
      const session = new SshSession(address, key)
      if (await session.echoes()) return session
      if (performance.now() > deadlineMs) throw new BenchError(`ssh: ${session.complaints}`)
    }
  }

  private constructor({ host, port }: Address, key: string) {
    const options = [
      'StrictHostKeyChecking=no',
      'UserKnownHostsFile=/dev/null',
      'IdentityAgent=none',
      'BatchMode=yes',
      'LogLevel=ERROR',
      // The default takes far more processor time.
      'KexAlgorithms=curve25519-sha256',
    ].flatMap((option) => ['-o', option])
    this.ssh = spawn('ssh', ['-F', 'none', '-i', key, ...options, '-p', `${port}`, host, 'cat'])
    this.ssh.stderr.on('data', (text: Buffer) => (this.complaints += String(text)))
    // The end of the output shows that the session has ended.
    this.ssh.stdin.on('error', () => {})
    this.lines = createInterface({ input: this.ssh.stdout })[Symbol.asyncIterator]()
  }

  /** Types a line. Resolves to true when it comes back, and to false when the session ends. */
  async echoes(): Promise<boolean> {
    this.ssh.stdin.write('hello\n')
    return (await this.lines.next()).done !== true
  }
}
