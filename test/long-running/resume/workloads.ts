import { execFile } from 'node:child_process'
import { mkdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { findPostgresBinDir, unprivileged } from '../../support/servers/database-server.ts'
import { getSshFlags } from '../../support/servers/sshd.ts'
import { PORTS } from './deployment.ts'
import { Probe, startDialogue } from './probes.ts'
import type { Testbed } from './testbed.ts'

const exec = promisify(execFile)
const ECHO_PROGRAMS = fileURLToPath(new URL('echo-programs.ts', import.meta.url))

export interface Client {
  readonly probe: Probe
  finish?(): void
  /** Checks the data after the client has exited. */
  isIntact(): boolean | Promise<boolean>
}

/** A running service on the agent's host, and its client. `piko forward` uses the same port. */
export interface Workload {
  readonly endpoint: string
  readonly port: number
  readonly protocol?: 'http'
  /** Counts connections in the service's own log. */
  countConnections(): number
  startClient(): Client
}

/** A shell on a terminal, through `piko forward stdio`. A shell variable counts the requests. */
export async function prepareSsh(testbed: Testbed): Promise<Workload> {
  const sshd = await startSshd(testbed, 'ssh', 2201)
  const url = `http://${testbed.balancerHost.address}:${PORTS.proxy}`
  const flags = getSshFlags(sshd, `forward stdio ssh --connect.url=${url}`)
  return {
    ...sshd,
    startClient() {
      const ssh = testbed.run('ssh', testbed.clientHost, ['ssh', '-tt', ...flags, 'ssh', 'sh'])
      const dialogue = startDialogue(ssh, () => 'echo reply $((n += 1))')
      return { ...dialogue, finish: () => dialogue.finish('exit\n') }
    },
  }
}

/** Copies random data over ssh, slowly enough to outlast the events. */
export async function prepareRsync(
  testbed: Testbed,
  mebibytes: number,
  direction: 'upload' | 'download',
): Promise<Workload> {
  const sshd = await startSshd(testbed, 'rsync', 2202)
  const [source, copy] = ['source', 'copy'].map((name) => join(testbed.directory, name))
  await exec('dd', ['if=/dev/urandom', `of=${source}`, 'bs=1M', `count=${mebibytes}`])
  const shell =
    `ssh -F none -i ${sshd.key} -p ${sshd.port} ` +
    '-o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null'
  const paths =
    direction === 'upload' ? [source, `127.0.0.1:${copy}`] : [`127.0.0.1:${source}`, copy]
  return {
    ...sshd,
    startClient() {
      const command = ['rsync', '--inplace', '--bwlimit=6M', '-e', shell, ...paths]
      let size = 0
      const probe = new Probe(testbed.run('rsync', testbed.clientHost, command), () => {
        const previousSize = size
        size = statSync(copy, { throwIfNoEntry: false })?.size ?? 0
        return size > previousSize
      })
      return { probe, isIntact: async () => (await sha256(source)) === (await sha256(copy)) }
    },
  }
}

/** One transaction that inserts a row for each request, and commits after the last event. */
export async function preparePsql(testbed: Testbed): Promise<Workload> {
  const port = 5432
  const command = (name: string, flags: string) =>
    unprivileged(join(findPostgresBinDir(), name), [
      `-D${join(testbed.directory, 'postgres')}`,
      ...flags.split(' '),
    ])
  await exec(...command('initdb', '-U postgres -A trust -N'), { cwd: testbed.directory })
  const flags = '-F -h 127.0.0.1 --unix_socket_directories= --log_connections=on'
  const server = testbed.run('postgres', testbed.agentHost, command('postgres', flags).flat())
  await server.waitForLine('ready to accept')
  return {
    endpoint: 'psql',
    port,
    countConnections: () => server.count('connection received'),
    startClient() {
      const url = `postgres://postgres@127.0.0.1:${port}`
      const psql = testbed.run('psql', testbed.clientHost, ['psql', '-XAt', url])
      psql.child.stdin.write('BEGIN; CREATE TABLE t (n int);\n')
      const { probe, finish, isIntact } = startDialogue(
        psql,
        (n) => `INSERT INTO t VALUES (${n}); SELECT 'reply ' || count(*) FROM t;`,
      )
      return {
        probe,
        finish: () => finish('COMMIT;\n'),
        isIntact: () => isIntact() && psql.lines.at(-1) === 'COMMIT',
      }
    },
  }
}

/** Chromium's WebSocket, or a client of the public TCP port. Neither runs Piko. */
export async function prepareEcho(testbed: Testbed, kind: 'websocket' | 'tcp'): Promise<Workload> {
  const { publicPort, ...listener } =
    kind === 'tcp'
      ? { endpoint: 'tcp-port', port: 7001, publicPort: PORTS.tcp }
      : { endpoint: 'websocket', port: 7002, publicPort: PORTS.proxy, protocol: 'http' as const }
  const run = (role: string, host, ...args) =>
    testbed.run(role, host, [process.execPath, '--import=tsx', ECHO_PROGRAMS, role, ...args])
  const service = run(`${kind}-service`, testbed.agentHost, '127.0.0.1', listener.port)
  await service.waitForLine('listening')
  const { clientHost, balancerHost } = testbed
  return {
    ...listener,
    countConnections: () => service.count('connection'),
    startClient: () =>
      startDialogue(run(`${kind}-client`, clientHost, balancerHost.address, publicPort)),
  }
}

async function startSshd(testbed: Testbed, endpoint: string, port: number) {
  const key = join(testbed.directory, `${endpoint}-key`)
  await exec('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key])
  const config = testbed.writeFile(
    `${endpoint}-sshd`,
    `ListenAddress 127.0.0.1:${port}\nHostKey ${key}\nAuthorizedKeysFile ${key}.pub\n` +
      'StrictModes no\nLogLevel VERBOSE\nPidFile none\n',
  )
  mkdirSync('/run/sshd', { recursive: true })
  const sshd = testbed.run('sshd', testbed.agentHost, ['/usr/sbin/sshd', '-De', '-f', config])
  await sshd.waitForLine('Server listening')
  return { endpoint, port, key, countConnections: () => sshd.count('Connection from') }
}

async function sha256(path: string): Promise<string> {
  return (await exec('sha256sum', [path])).stdout.slice(0, 64)
}
