import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { BenchError } from '../bench-error.ts'
import { HOSTS } from './packet-link.ts'
import type { Address, Path } from './path.ts'

/** sshd must be started by absolute path, because it re-executes itself for each connection. */
export const SSHD = '/usr/sbin/sshd'

const LOGIN_TIMEOUT_MS = 30_000
const RETRY_DELAY_MS = 500

/**
 * An OpenSSH session that runs `cat` at the remote end of the link, with OpenSSH's default
 * timeouts.
 */
export class SshSession {
  private readonly ssh: ChildProcessWithoutNullStreams
  private readonly lines: AsyncIterator<string>
  private stderrText = ''

  /**
   * Starts sshd behind the setup under test and logs in. One newly generated key serves as both the
   * host key and the user key.
   */
  static async open(path: Path): Promise<SshSession> {
    const [key, config] = [join(path.directory, 'key'), join(path.directory, 'sshd_config')]
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key])
    const settings = [
      `ListenAddress ${HOSTS.far}:22`,
      `HostKey ${key}`,
      `AuthorizedKeysFile ${key}.pub`,
      'AuthenticationMethods publickey',
      'StrictModes no',
      'PidFile none',
      // Override HOME, so that the shell does not run the user's startup files.
      `SetEnv HOME=${path.directory}`,
    ]
    writeFileSync(config, `${settings.join('\n')}\n`)
    // sshd requires this empty directory, which its system service normally creates.
    mkdirSync('/run/sshd', { recursive: true })
    path.startOnFarSide('sshd', [SSHD, '-D', '-e', '-f', config])
    const address = await path.expose({ id: 'ssh', protocol: 'tcp' }, { host: HOSTS.far, port: 22 })

    const deadlineMs = performance.now() + LOGIN_TIMEOUT_MS
    for (;;) {
      await delay(RETRY_DELAY_MS)
      const session = new SshSession(address, key)
      if (await session.checkEcho()) return session
      if (performance.now() > deadlineMs) throw new BenchError(`ssh: ${session.stderrText}`)
    }
  }

  private constructor({ host, port }: Address, key: string) {
    const options = [
      'StrictHostKeyChecking=no',
      'UserKnownHostsFile=/dev/null',
      'IdentityAgent=none',
      'BatchMode=yes',
      'LogLevel=ERROR',
      // The default key exchange uses far more CPU time.
      'KexAlgorithms=curve25519-sha256',
    ].flatMap((option) => ['-o', option])
    this.ssh = spawn('ssh', ['-F', 'none', '-i', key, ...options, '-p', `${port}`, host, 'cat'])
    this.ssh.stderr.on('data', (text: Buffer) => (this.stderrText += String(text)))
    // Ignore write errors. A closed session is detected by EOF on stdout.
    this.ssh.stdin.on('error', () => {})
    this.lines = createInterface({ input: this.ssh.stdout })[Symbol.asyncIterator]()
  }

  /**
   * Sends a line. Resolves to true when the line is echoed, or to false if the session closes
   * first.
   */
  async checkEcho(): Promise<boolean> {
    this.ssh.stdin.write('hello\n')
    return (await this.lines.next()).done !== true
  }
}
