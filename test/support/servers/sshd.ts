import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { BUNDLE } from '../piko/running-program.ts'
import { makeStateDir } from '../piko/state-directory.ts'

const SSHD = '/usr/sbin/sshd'

export function whyNoSshd(): string | undefined {
  return existsSync(SSHD) ? undefined : 'OpenSSH is not installed (apt-get install openssh-server)'
}

/** Starts an sshd for each connection, as inetd does. Host and user have the same key. */
export async function startSshd() {
  const folder = makeStateDir()
  const [key, config] = [join(folder, 'key'), join(folder, 'sshd_config')]
  execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key])
  writeFileSync(config, `HostKey ${key}\nAuthorizedKeysFile ${key}.pub\nStrictModes no\n`)
  // As root, sshd needs this empty directory, which its systemd service would create.
  if (process.getuid?.() === 0) mkdirSync('/run/sshd', { recursive: true })
  const server = createServer({ pauseOnConnect: true }, (socket) => {
    spawn(SSHD, ['-i', '-e', '-f', config], { stdio: [socket, socket, 'ignore'] })
    socket.destroy()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return { key, port: server.address().port }
}

/** Returns the ssh flags for connecting through `piko <command>`. */
export function getSshFlags({ key }, command: string): string[] {
  const options = [
    `ProxyCommand=${process.execPath} ${BUNDLE} ${command}`,
    'StrictHostKeyChecking=no',
    'UserKnownHostsFile=/dev/null',
    'BatchMode=yes',
    'LogLevel=ERROR',
  ].flatMap((option) => ['-o', option])
  return ['-F', 'none', '-i', key, ...options]
}
