import { execFile, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../benchmarks/free-ports.ts'
import { formatHostPort } from '#std/host-port.ts'
import { startService } from '../support/exchanges/exchange-case.ts'
import { startBalancer, startMember } from '../support/piko/cluster.ts'
import { runPiko } from '../support/piko/run-piko.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { eventually } from '../support/runner/eventually.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'

/** Runs examples/byoc against a cluster, with a PostgreSQL server for each customer. */

const EXAMPLE = resolve('examples/byoc')
const JDBC_JAR = process.env['PIKO_JDBC_JAR']
const PYTHON = ['/usr/bin/python3', 'python3'].find(
  (python) => spawnSync(python, ['-c', 'import psycopg, jwt, cryptography']).status === 0,
)

skipTestsIf(PYTHON ? whyNoPostgres() : 'pip install -r examples/byoc/requirements.txt first')

const SELECT_NAME = 'select name from customer'
/** Commits once its stdin closes. */
const TRANSACTION = `
import sys, backend
with backend.connect("acme") as db:
    db.execute("insert into orders values (1)")
    print("open", flush=True)
    sys.stdin.read()
    db.execute("insert into orders values (2)")
`

/** Two nodes behind load balancers, with the keys of `piko init`. */
async function startNodes(dir: string) {
  await runPiko(['init', '--domain=piko.test', '--email=ops@piko.test', `--dir=${dir}/piko`])
  const nodes = []
  const startNode = async (id) => {
    const flags = [
      `--state-dir=${dir}/${id}`,
      '--grace-period=2s',
      '--proxy.forwarded=strict',
      `--cluster.secret-file=${dir}/piko/cluster.secret`,
      `--admin.auth.ecdsa-public-key-file=${dir}/piko/admin-public.pem`,
      ...['proxy', 'upstream'].map(
        (port) => `--${port}.auth.ecdsa-public-key-file=${dir}/piko/public.pem`,
      ),
      ...nodes.map(({ addresses }) => `--cluster.join=${formatHostPort(addresses.gossip)}`),
    ]
    nodes.push(await startMember(id, flags))
  }
  const ids = ['n1', 'n2']
  for (const id of ids) await startNode(id)
  const balance = async (port) => {
    const address = await startBalancer(() => nodes.map(({ addresses }) => addresses[port]))
    return `http://${formatHostPort(address)}`
  }
  const [proxy, upstream, admin] = await Promise.all(['proxy', 'upstream', 'admin'].map(balance))
  const roll = async () => {
    for (const id of ids) {
      await nodes.shift().stop()
      await startNode(id)
    }
  }
  return { proxy, upstream, admin, roll }
}

async function startVendor() {
  const cwd = makeStateDir()
  const nodes = await startNodes(cwd)
  const scopes = '--admin=tenant:write,join-key:write,service:write,device:read'
  const token = await runPiko([
    'token',
    'create',
    `--key-file=${cwd}/piko/admin.pem`,
    '--sub=backend',
    scopes,
  ])
  writeFileSync(join(cwd, 'backend.token'), token.stdout)
  const env = {
    ...process.env,
    PIKO_URL: nodes.proxy,
    PIKO_ADMIN_URL: nodes.admin,
    SOCKS_PORT: String((await freePorts('port')).port),
    PGUSER: 'postgres',
    PYTHONPATH: EXAMPLE,
    PYTHONDONTWRITEBYTECODE: '1',
  }
  const start = (program, ...args) => promisify(execFile)(program, args, { cwd, env })
  const run = async (program, ...args) => (await start(program, ...args)).stdout.trim()
  const backend = (...args) => run(PYTHON, join(EXAMPLE, 'backend.py'), ...args)
  await backend('sync')
  void new RunningProgram([BUNDLE, 'forward', 'start', `--config.path=${cwd}/forward.json`])
  return { nodes, start, run, backend }
}

/** Signs a customer up, starts their services and agent, and calls both services. */
async function onboard({ nodes, backend }, name: string) {
  const postgres = await startPostgres()
  await postgres.query(`select '${name}' as name into customer; create table orders (id int)`)
  const service = await startService(({ headers: { cookie = '' } }, response) =>
    response.setHeader('set-cookie', `session=${name}`).end(`orders of ${name}${cookie}`),
  )
  const [http, db] = [service, postgres].map(({ port }) => `127.0.0.1:${port}`)
  const { port } = await freePorts('port')
  const key = await backend('sign-up', name, `--http=${http}`, `--db=${db}`, `--db-port=${port}`)
  const agent = new RunningProgram([
    BUNDLE,
    ...`agent network site --allow=${http},${db} --connect.name=${name}-0`.split(' '),
    `--connect.url=${nodes.upstream}`,
    `--connect.join-key=${key}`,
    `--state-dir=${makeStateDir()}`,
  ])
  await agent.line(/connected/)
  expect(await eventually(() => backend('get', name, '/'))).toBe(`orders of ${name}`)
  expect(await eventually(() => backend('query', name, SELECT_NAME))).toBe(name)
  return { postgres, agent }
}

test('a transaction commits although customers come and go and the nodes restart', async () => {
  const vendor = await startVendor()
  const { nodes, start, run, backend } = vendor
  const acme = await onboard(vendor, 'acme')
  const globex = await onboard(vendor, 'globex')
  for (const name of JDBC_JAR === undefined ? [] : ['acme', 'globex']) {
    expect(await run('go', '-C', `${EXAMPLE}/go`, 'run', '.', name, SELECT_NAME)).toBe(name)
    expect(
      await run('java', '-cp', JDBC_JAR, `${EXAMPLE}/java/Query.java`, name, SELECT_NAME),
    ).toBe(name)
  }

  const calls = 'import backend\nfor c in ["acme", "globex", "acme"]: print(backend.get(c, "/"))'
  expect(await run(PYTHON, '-c', calls)).toBe(
    'orders of acme\norders of globex\norders of acmesession=acme',
  )

  const transaction = start(PYTHON, '-c', TRANSACTION)
  onTestFinished(() => void transaction.child.kill())
  await Promise.race([transaction, once(transaction.child.stdout, 'data')])
  await onboard(vendor, 'initech')
  await backend('offboard', 'globex')
  await globex.agent.line(/the tenant of the agent is unknown/)
  await nodes.roll()
  expect(await acme.postgres.query('select id from orders')).toEqual([])
  transaction.child.stdin.end()
  await transaction

  expect(await acme.postgres.query('select id from orders')).toEqual([{ id: 1 }, { id: 2 }])
  expect(await eventually(() => backend('query', 'initech', SELECT_NAME))).toBe('initech')
  await acme.agent.line(/"verified-caller":"[^"]*backend/)
}, 240_000)
