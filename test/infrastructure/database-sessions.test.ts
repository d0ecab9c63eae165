import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { OperatorShell } from '../procedures/operator-shell.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { signToken } from '../support/auth/token-keys.ts'
import { StallingLink } from '../support/network/stalling-link.ts'
import { startNodeProcess } from '../support/piko/cluster.ts'
import { settingsFile } from '../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { NEW_KEY, OLD_KEY } from '../support/piko/tenant-fixture.ts'
import { eventually } from '../support/runner/eventually.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'

/** psql ─▶ piko forward ─▶ link ─▶ node ◀── agent ─▶ PostgreSQL, with a tenant's quota of 1 */

skipTestsIf(whyNoPostgres())

function replaceFile(path: string, text: string): void {
  writeFileSync(`${path}.new`, text)
  renameSync(`${path}.new`, path)
}

const sign = async (key, sub) => signToken(key, { sub, piko: { tenant_id: 'acme' } })

/** The operator's directory, with the old key in `piko` and the new one in `rotation`. */
function createOperatorShell(): OperatorShell {
  const shell = new OperatorShell('vm', makeStateDir())
  for (const [directory, key] of Object.entries({ piko: OLD_KEY, rotation: NEW_KEY })) {
    mkdirSync(join(shell.folder, directory))
    shell.save(`${directory}/public.pem`, key.verifier)
    shell.save(`${directory}/signing.pem`, key.privateKey.export({ type: 'pkcs8', format: 'pem' }))
  }
  return shell
}

async function beginTransaction(workers: number) {
  const shell = createOperatorShell()
  const keyFile = join(shell.folder, 'piko/public.pem')
  const [postgres, node] = await Promise.all([
    startPostgres(),
    startNodeProcess('n1', [
      `--workers=${workers}`,
      `--state-dir=${makeStateDir()}`,
      ...['proxy', 'upstream'].map((port) => `--${port}.auth.ecdsa-public-key-file=${keyFile}`),
    ]),
  ])
  const api = new ApiClient({ addresses: node })
  await api.get('createTenant', { body: { id: 'acme', limits: { requests_in_flight: 1 } } })
  const link = await StallingLink.to(node.proxy)
  const start = async (command, { port }, sub) => {
    const tokenFile = settingsFile(await sign(OLD_KEY, sub))
    const flags = [`--connect.url=http://127.0.0.1:${port}`, `--connect.token-file=${tokenFile}`]
    return { tokenFile, program: new RunningProgram([BUNDLE, ...command.split(' '), ...flags]) }
  }
  const agent = await start(`agent tcp db ${postgres.port}`, node.upstream, 'site')
  await node.program.line(/upstream connected/)
  const forward = await start('forward tcp 0 db', link.address, 'app')
  const [, port] = await forward.program.line(/"forwarding","addr":"127.0.0.1:(\d+)"/)

  const ask = await eventually(async () => {
    const url = `postgres://postgres@127.0.0.1:${port}?sslmode=disable&gssencmode=disable`
    const psql = spawn('psql', [url, '-XAt'], { stdio: ['pipe', 'pipe', 'ignore'] })
    onTestFinished(() => void psql.kill('SIGKILL'))
    psql.stdin.on('error', () => {})
    const ended = once(psql, 'close').then(() => ['ended'])
    const send = async (statement) => {
      psql.stdin.write(`${statement};\n`)
      return String((await Promise.race([once(psql.stdout, 'data'), ended]))[0]).trim()
    }
    expect(await send('begin')).toBe('BEGIN')
    return send
  })
  await ask('create table orders (id int)')
  await ask('insert into orders values (1)')
  const commit = async () => {
    expect([await ask('insert into orders values (2)'), await ask('commit')]).toEqual([
      'INSERT 0 1',
      'COMMIT',
    ])
    return postgres.query('select id from orders order by id')
  }
  return { node, api, shell, link, agent, forward, commit }
}

test.each([1, 2])(
  "with %d workers, a transaction survives the guide's key rotation",
  async (workers) => {
    const { node, api, shell, agent, forward, commit } = await beginTransaction(workers)
    const countKeys = async () => (await api.get('listKeys')).keys.length
    const oldKeyCount = await countKeys()
    appendFileSync(join(shell.folder, 'piko/public.pem'), NEW_KEY.verifier)
    await expect.poll(countKeys).toBe(oldKeyCount + 2)
    replaceFile(agent.tokenFile, await sign(NEW_KEY, 'site'))
    replaceFile(forward.tokenFile, await sign(NEW_KEY, 'app'))
    await shell.run(`CONFIG=piko PIKO_ADMIN_URL=http://127.0.0.1:${node.admin.port}`)
    await shell.paste('docs/manage/rotate-keys.md#remove-the-old-signing-key')
    expect(await commit()).toEqual([{ id: 1 }, { id: 2 }])
    await node.program.line(/upstream token renewed/)
    await forward.program.line(/connection resumed/)
  },
)

test.each([1, 2])(
  "with %d workers, a transaction survives a silent path at its tenant's quota",
  async (workers) => {
    const { link, commit } = await beginTransaction(workers)
    link.stall()
    expect(await commit()).toEqual([{ id: 1 }, { id: 2 }])
  },
)
