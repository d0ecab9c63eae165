// Compares `piko forward` with one tenant and with many, each with a port, a token and a listener.
// Usage: npm run bench:forward -- [tenants]
import { createHmac, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { join, resolve } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import { listen } from '#sdk/listen.ts'
import { freePorts } from './free-ports.ts'
import { ProcessGroup, type RunningProcess } from './process-group.ts'
import { peakRssBytes, rssBytes } from './process-usage.ts'
import { waitForPort } from './readiness.ts'

const HOST = '127.0.0.1'
const SECRET = randomUUID()
const IDLE_MS = 30_000
const CANCELLED_DIALS = 1_000

const tenants = Array.from({ length: Number(process.argv[2] ?? 1_000) }, (_, i) => `t${i}`)
const ports = await freePorts('proxy', 'upstream', 'relay', 'socks', 'added', ...tenants)
const getPort = (name: string): number => ports[name] ?? 0
const group = new ProcessGroup()
const node = await startNode()
let sentBytes = 0
/** Sits between the forward and the node, to count bytes and to see when a dial is in flight. */
const relay = createServer({ noDelay: true }, (socket) => {
  const peer = connect({ port: getPort('proxy'), host: HOST, noDelay: true })
  socket.on('data', (chunk) => (sentBytes += chunk.length))
  socket.on('error', () => peer.destroy()).pipe(peer)
  peer.on('error', () => socket.destroy()).pipe(socket)
}).listen(getPort('relay'), HOST)

await group.stop([await measureMemory(tenants.slice(0, 1))])
const forward = await measureMemory(tenants)
await measureNewPort()
await measureCancelledDials()
await measureInvalidTokens()
await group.close()
process.exit()

/** The node applies its per-client limits to loopback, as it would to a public address. */
async function startNode(): Promise<RunningProcess> {
  const [auth, ids] = [{ hmac_secret_key: SECRET }, [...tenants, 'added']]
  const bind = (name: string) => ({ bind_addr: `${HOST}:${getPort(name)}` })
  const settings = {
    proxy: { ...bind('proxy'), auth, limits: { exempt: [] } },
    upstream: { ...bind('upstream'), auth, tenants: ids.map((id) => ({ id })) },
    admin: bind('any'),
    cluster: { gossip: bind('any') },
  }
  write('server.yaml', JSON.stringify(settings))
  mkdirSync(join(group.directory, 'tokens'))
  const server = await start('server', 'upstream')
  for (const id of ids) {
    const url = `http://${HOST}:${getPort('upstream')}`
    const listener = await listen('db', { url, token: writeToken(id, SECRET), tunnels: 1 })
    listener.on('connection', (connection) => {
      connection
        .on('error', () => {})
        .resume()
        .end(id)
    })
  }
  return server
}

async function measureMemory(ids: readonly string[]): Promise<RunningProcess> {
  writePorts(ids)
  const running = await start('forward', 'socks')
  // Both runs make the same number of connections, so that only the number of tenants differs.
  for (let i = 0; i < tenants.length; i++) {
    const id = ids[i % ids.length] ?? ''
    if (!(await reaches(id))) throw new Error(`${id} was not reached`)
  }
  await wait(1_000)
  sentBytes = 0
  await wait(IDLE_MS)
  console.log(`${ids.length} tenants: ${formatMemory(running)}, ${sentBytes} bytes sent while idle`)
  return running
}

async function measureNewPort(): Promise<void> {
  const startMs = performance.now()
  writePorts([...tenants, 'added'])
  while (!(await reaches('added'))) {
    if (performance.now() - startMs > 30_000) throw new Error('the new port did not open')
    await wait(10)
  }
  console.log(`new port: ${Math.round(performance.now() - startMs)} ms, ${formatMemory(forward)}`)
}

/** Alternates between fixed ports and the proxy, and between FIN and RST. */
async function measureCancelledDials(): Promise<void> {
  const countDescriptors = (): string =>
    [forward, node]
      .map(({ name, pid }) => `${name} ${readdirSync(`/proc/${pid}/fd`).length}`)
      .join(', ')
  await wait(1_000)
  const before = countDescriptors()
  for (let i = 0; i < CANCELLED_DIALS; i++) {
    const [id = '', isProxied] = [tenants[i % tenants.length], i % 2 === 0]
    const client = dial(isProxied ? 'socks' : id)
    if (isProxied) client.write(`CONNECT db.${id}.piko:1 HTTP/1.1\r\n\r\n`)
    await once(relay, 'connection', { signal: AbortSignal.timeout(30_000) })
    if (i % 4 < 2) client.resetAndDestroy()
    else client.destroy()
  }
  await wait(5_000)
  console.log(`descriptors: ${before}; after cancelled dials: ${countDescriptors()}`)
}

/** Dials all tenants at once: first with valid tokens, then with half of the tokens invalid. */
async function measureInvalidTokens(): Promise<void> {
  for (const invalidIds of [[], tenants.filter((_, i) => i % 2 === 1)]) {
    for (const id of invalidIds) writeToken(id, 'another key')
    const startMs = performance.now()
    let [count, lastMs] = [0, 0]
    const dials = tenants.map(async (id) => {
      if (await reaches(id)) [count, lastMs] = [count + 1, Math.round(performance.now() - startMs)]
    })
    await Promise.all(dials)
    console.log(`${invalidIds.length} invalid tokens: ${count} tenants reached in ${lastMs} ms`)
    if (!(await reaches('added'))) throw new Error('the node has banned the forward')
  }
}

async function start(name: 'server' | 'forward', portName: string): Promise<RunningProcess> {
  const args = [name, ...(name === 'forward' ? ['start'] : []), `--config.path=${name}.yaml`]
  const running = group.start(name, [0, 1], [process.execPath, resolve('build/piko.cjs'), ...args])
  await waitForPort({ name, port: getPort(portName), processes: [running] })
  return running
}

function dial(portName: string): Socket {
  return connect(getPort(portName), HOST).on('error', () => {})
}

/** Whether the tenant's port leads to the tenant's own listener. */
async function reaches(id: string): Promise<boolean> {
  const chunks: unknown[] = await dial(id)
    .toArray()
    .catch(() => [])
  return chunks.join('') === id
}

function writePorts(ids: readonly string[]): void {
  const fixedPorts = ids.map((id) => ({ addr: getPort(id), endpoint_id: 'db', tenant_id: id }))
  const settings = {
    connect: { url: `http://${HOST}:${getPort('relay')}` },
    token_dir: 'tokens',
    ports: [...fixedPorts, { addr: getPort('socks'), protocol: 'socks', all_endpoints: true }],
  }
  write('forward.yaml', JSON.stringify(settings, undefined, 2))
}

function writeToken(id: string, secret: string): string {
  const content = [{ alg: 'HS256' }, { sub: id, piko: { tenant_id: id } }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  const token = `${content}.${createHmac('sha256', secret).update(content).digest('base64url')}`
  write(`tokens/${id}.token`, token)
  return token
}

function write(name: string, text: string): void {
  const path = join(group.directory, name)
  writeFileSync(`${path}.new`, text)
  renameSync(`${path}.new`, path)
}

function formatMemory({ pid }: RunningProcess): string {
  return `${(rssBytes(pid) / 1e6).toFixed(1)} MB (peak ${(peakRssBytes([pid]) / 1e6).toFixed(1)})`
}
