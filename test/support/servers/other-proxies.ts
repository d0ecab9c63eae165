import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { toError } from '#std/errors.ts'
import type { HostPort } from '#std/host-port.ts'
import { dial } from '../http/wire.ts'

/** Why the program cannot be used; undefined if it can. */
export function whyNoProgram(program: 'haproxy' | 'nginx'): string | undefined {
  const { error } = spawnSync(program, ['-v'])
  return error === undefined
    ? undefined
    : `${program} is not installed (apt-get install ${program})`
}

/**
 * Starts haproxy with `lines` after `bind 127.0.0.1:<port>`, and resolves when it listens. Killed
 * after the test.
 */
export async function startHaproxy(bind: string, lines: readonly string[]): Promise<HostPort> {
  return startListening('haproxy', (port, folder) => {
    const times = 'timeout connect 5s\n timeout client 1m\n timeout server 1m'
    const front = `listen front\n bind 127.0.0.1:${port} ${bind}\n ${lines.join('\n ')}\n`
    writeFileSync(join(folder, 'conf'), `defaults\n ${times}\n${front}`)
    return ['-db', '-f', join(folder, 'conf')]
  })
}

/** Starts nginx with a server block for each list of lines, after `listen 127.0.0.1:<port>`. */
export async function startNginx(
  listen: string,
  ...servers: readonly (readonly string[])[]
): Promise<HostPort> {
  return startListening('nginx', (port, folder) => {
    const temp = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
      (kind) => `${kind}_temp_path ${join(folder, kind)};`,
    )
    const server = servers
      .map((lines) => `server { listen 127.0.0.1:${port} ${listen}; ${lines.join(' ')} }`)
      .join(' ')
    const http = `http { access_log off; ${temp.join(' ')} ${server} }`
    const main = `daemon off; master_process off; pid ${join(folder, 'pid')};`
    writeFileSync(join(folder, 'conf'), `${main} events {} ${http}\n`)
    return ['-e', 'stderr', '-p', folder, '-c', join(folder, 'conf')]
  })
}

/** Starts a server with the arguments that `prepare` returns. Killed after the test. */
export async function startListening(
  program: string,
  prepare: (port: number, folder: string) => readonly string[],
  stopSignal: NodeJS.Signals = 'SIGKILL',
): Promise<HostPort> {
  const { port } = await freePorts('port')
  const folder = mkdtempSync(join(tmpdir(), 'piko-server-'))
  const child = spawn(program, prepare(port, folder), { stdio: ['ignore', 'ignore', 'pipe'] })
  let said = ''
  child.stderr.on('data', (text: Buffer) => void (said += text.toString()))
  const ended = once(child, 'close')
  onTestFinished(async () => {
    child.kill(stopSignal)
    await ended
    rmSync(folder, { recursive: true })
  })
  const address = { host: '127.0.0.1', port }
  while (await isClosed(address)) {
    if (child.exitCode !== null) throw new Error(`${program} ended: ${said}`)
  }
  return address
}

async function isClosed(address: HostPort): Promise<boolean> {
  const outcome = await dial(address).catch(toError)
  if (outcome instanceof Error) return true
  outcome.socket.destroy()
  return false
}
