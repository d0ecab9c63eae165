import { execFile, spawn, spawnSync } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  chmodSync,
  chownSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import pg from 'pg'
import { onTestFinished } from 'vitest'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import type { CertificateFiles } from '../tls/certificates.ts'

const POOLER = '/usr/sbin/pgbouncer'

/** The reason why this machine cannot run Redis; undefined when it can. */
export function whyNoRedis(): string | undefined {
  return commandExists('redis-server') && commandExists('redis-cli')
    ? undefined
    : 'Redis is not installed (apt-get install redis-server redis-tools)'
}

/** The reason why this machine cannot run PostgreSQL; undefined when it can. */
export function whyNoPostgres(): string | undefined {
  if (findPostgresBinDir() === undefined)
    return 'PostgreSQL is not installed (apt-get install postgresql)'
  return process.getuid?.() === 0 && !commandExists('setpriv')
    ? 'PostgreSQL does not run as root, and setpriv is not installed (apt-get install util-linux)'
    : undefined
}

/** Starts a redis-server, which is killed after the test. */
export async function startRedis(): Promise<{ port: number }> {
  const folder = temporaryFolder()
  const { port } = await freePorts('port')
  const flags = ['--port', `${port}`, '--bind', '127.0.0.1', '--save', '', '--dir', folder]
  await running(spawn('redis-server', flags))
  return { port }
}

/** The reason why this machine cannot run PgBouncer; undefined when it can. */
export function whyNoPooler(): string | undefined {
  return existsSync(POOLER) ? undefined : 'PgBouncer is not installed (apt-get install pgbouncer)'
}

export interface Postgres {
  readonly port: number
  /** The URL of the database `postgres`. */
  readonly url: string
  query(text: string): Promise<Record<string, unknown>[]>
  /** The directory of its Unix socket, and that of its data. */
  readonly folder: string
  readonly data: string
  /** Runs `psql`, `pg_dump` or `pg_restore`, and resolves with its output, also if it fails. */
  tool(name: string, ...args: string[]): Promise<string>
  /** Kills the server, as in a crash. */
  stop(): Promise<void>
  /** Starts the server again on the same port. */
  start(): Promise<void>
}

/**
 * Starts a PostgreSQL with an empty database `postgres`, whose user `postgres` needs no password.
 * With `tls` it takes no plain connections over TCP. `under` is the command prefix of a network
 * namespace, where it listens at every address. Stopped after the test.
 */
export async function startPostgres(
  tls?: CertificateFiles,
  under?: readonly [string, ...string[]],
): Promise<Postgres> {
  const folder = openFolder()
  const data = join(folder, 'data')
  const bin = findPostgresBinDir() as string
  await promisify(execFile)('cp', ['-a', await (emptyData ??= initializeData()), data])
  const { port } = await freePorts('port')
  const flags = ['-D', data, '-p', `${port}`, '-h', '127.0.0.1', '-k', folder, '-F']
  if (tls !== undefined) {
    writeFileSync(join(data, 'pg_hba.conf'), 'hostssl all all 127.0.0.1/32 trust\n')
    for (const [name, from] of [
      ['server.crt', tls.cert],
      ['server.key', tls.key],
    ] as const) {
      writeFileSync(join(data, name), readFileSync(from), { mode: 0o600 })
      chownSync(join(data, name), statSync(data).uid, statSync(data).gid)
    }
    flags.push('-l')
  }
  if (under !== undefined) {
    writeFileSync(join(data, 'pg_hba.conf'), 'host all all all trust\n')
    flags.push('-h', '*')
  }
  const url = `postgres://postgres@127.0.0.1:${port}/postgres`
  const [program, ...args] = [
    ...(under ?? []),
    ...unprivileged(join(bin, 'postgres'), flags).flat(),
  ]
  const run = async () => running(spawn(program, args, { cwd: folder }), 'SIGQUIT')
  let stop = await run()
  return {
    port,
    url,
    async query(text) {
      const client = new pg.Client(url)
      await client.connect()
      try {
        return (await client.query<Record<string, unknown>>(text)).rows
      } finally {
        await client.end()
      }
    },
    folder,
    data,
    tool: async (name, ...words) =>
      new Promise((resolve) => {
        const path = join(dirname(realpathSync(join(bin, 'initdb'))), name)
        execFile(path, words, (error, out, err) => resolve(out + err || (error?.message ?? '')))
      }),
    stop: async () => stop(),
    start: async () => void (stop = await run()),
  }
}

/** Servers start from copies of one data directory, because `initdb` takes a second. */
let emptyData: Promise<string> | undefined

/** The directory is removed at the end of the run. */
async function initializeData(): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'piko-db-'))
  chmodSync(folder, 0o777)
  const data = join(folder, 'data')
  const flags = `-D ${data} -U postgres -A trust -E UTF8 -N --wal-segsize=1`.split(' ')
  const initdb = unprivileged(join(findPostgresBinDir() as string, 'initdb'), flags)
  await promisify(execFile)(...initdb, { cwd: folder })
  return data
}

/** Starts PgBouncer in transaction pooling mode, and resolves with its URL. */
export async function startPooler(postgres: Postgres): Promise<string> {
  const folder = openFolder()
  const { port } = await freePorts('port')
  const settings = `[databases]
postgres = host=127.0.0.1 port=${postgres.port} user=postgres
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = any
pool_mode = transaction
server_round_robin = 1
ignore_startup_parameters = options
`
  writeFileSync(join(folder, 'pgbouncer.ini'), settings)
  await running(spawn(...unprivileged(POOLER, ['pgbouncer.ini']), { cwd: folder }))
  return `postgres://postgres@127.0.0.1:${port}/postgres`
}

/**
 * PostgreSQL refuses to run as root, so an unprivileged user needs write access to the directory.
 */
function openFolder(): string {
  const folder = temporaryFolder()
  chmodSync(folder, 0o777)
  return folder
}

export function unprivileged(program: string, args: readonly string[]): [string, string[]] {
  if (process.getuid?.() !== 0) return [program, [...args]]
  return ['setpriv', ['--reuid=65534', '--regid=65534', '--clear-groups', program, ...args]]
}

/** Returns the directory of PostgreSQL's programs, which Debian does not put on the PATH. */
export function findPostgresBinDir(): string | undefined {
  const root = '/usr/lib/postgresql'
  const versions = existsSync(root) ? readdirSync(root) : []
  const folders = [
    ...(process.env['PATH'] ?? '').split(':'),
    ...versions.map((version) => join(root, version, 'bin')),
  ]
  return folders.find((folder) => existsSync(join(folder, 'initdb')))
}

function commandExists(command: string): boolean {
  return spawnSync('sh', ['-c', `command -v ${command}`]).status === 0
}

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-db-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

/**
 * Once the server logs that it is ready, resolves with a function that stops it. Stopped after the
 * test at the latest.
 */
async function running(
  child: ChildProcess,
  signal: NodeJS.Signals = 'SIGKILL',
): Promise<() => Promise<void>> {
  const ended = once(child, 'exit')
  const end = async () => {
    child.kill(signal)
    await ended
  }
  onTestFinished(end)
  await new Promise<void>((resolve, reject) => {
    let said = ''
    const hear = (text: Buffer) => {
      said += text.toString()
      if (/ready to accept .*connections|process up/i.test(said)) resolve()
    }
    child.stdout?.on('data', hear)
    child.stderr?.on('data', hear)
    void ended.then(() => reject(new Error(`ended before it was ready: ${said}`)))
  })
  return end
}
