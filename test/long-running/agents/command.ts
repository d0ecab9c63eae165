import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { chromium } from 'playwright-core'
import { PikoProcess } from '../../../src/cli/test-cluster/piko-process.ts'
import { listen } from '../../../src/sdk/index.ts'
import { AGENT_RECORD } from '../../../src/server/features/agents/agent-record.ts'
import {
  LAST_SEEN,
  encodeListener,
} from '../../../src/server/features/agents/directory/last-seen.ts'
import type { CampaignCommand, Flags } from '../command.ts'
import { PIKO } from '../soak/fleet.ts'

const SEARCH_MAX_MS = 200
const PAINT_MAX_MS = 1_000
const ROUNDS = 11

const SEARCHES = [
  'agents',
  'agents?q=pump-4242',
  'agents?q=site%3Dsite-7+arm64+0.3',
  'agents?q=10.0.1&state=gone&sort=recent',
  'agents?state=online',
  'endpoints?q=site%3Dsite-7',
]

export const AGENTS: CampaignCommand = {
  name: 'agents',
  summary: 'Measures searches, the dashboard and memory with many enrolled agents in the store.',
  flags: {
    enrolled: {
      value: 'n',
      help: 'enrolled agents, each with the time it was last seen',
      default: '100000',
    },
    online: { value: 'n', help: 'further agents with a tunnel to the other node', default: '1000' },
  },
  run,
}

interface Node {
  readonly program: PikoProcess
  readonly ports: Readonly<Record<string, number>>
  readonly url: string
}

async function run(flags: Flags): Promise<boolean> {
  const folder = mkdtempSync(join(tmpdir(), 'piko-agents-'))
  const nodes: Node[] = []
  try {
    stock(join(folder, 'n1'), flags.number('enrolled'))
    const first = await startNode(folder, 'n1', [])
    nodes.push(first)
    const joins = `cluster.join=127.0.0.1:${first.ports['gossip-port']}`
    const second = await startNode(folder, 'n2', [joins])
    nodes.push(second)
    const url = `http://127.0.0.1:${second.ports['upstream-port']}`
    for (let i = 0; i < flags.number('online'); i++) {
      await listen(`vm-${i}`, {
        url,
        name: `vm-${i}`,
        tunnels: 1,
        labels: { site: `site-${i % 9}` },
      })
    }
    const searchMs: number[] = []
    for (const search of SEARCHES) searchMs.push(await timeSearch(first, search))
    const paintMs = await timePage(first)
    console.log(`memory after that: ${await memoryText(first)}`)
    console.log(`load of the machine: ${loadavg()[0]?.toFixed(1)}`)
    return Math.max(...searchMs) <= SEARCH_MAX_MS && paintMs <= PAINT_MAX_MS
  } finally {
    await Promise.all(nodes.map(async ({ program }) => program.stop()))
    rmSync(folder, { recursive: true })
  }
}

function stock(folder: string, count: number): void {
  const nowMs = Date.now()
  const records = Array.from({ length: count }, (_, i) => {
    const key = `pump-${(i * 7_919) % count}`
    const endpoints = [key, `${key}--ssh`]
    const agent = {
      publicKey: randomBytes(32).toString('base64url'),
      state: i % 1_000 === 999 ? 'pending' : 'approved',
      labels: { fleet: 'pumps' },
      listen: [key, `${key}--*`],
      joinKeyId: '0123456789abcdef',
      enrolledAtMs: nowMs - 2 * count * 1_000,
    }
    const lastSeen = {
      atMs: nowMs - i * 1_000,
      version: '0.3.0',
      platform: 'linux-arm64',
      address: `10.${i >> 16}.${(i >> 8) & 255}.${i & 255}`,
      listeners: endpoints.map((id) => encodeListener(id, { site: `site-${i % 100}` })),
    }
    const version = { key, counter: nowMs, nodeId: 'n1' }
    return [
      { kind: AGENT_RECORD.name, value: agent, ...version },
      { kind: LAST_SEEN.name, value: lastSeen, ...version },
    ]
  })
  mkdirSync(folder, { mode: 0o700 })
  const content = JSON.stringify({ format: 1, savedAtMs: nowMs, records: records.flat() })
  writeFileSync(join(folder, 'records.json'), content, { mode: 0o600 })
}

async function startNode(folder: string, id: string, more: readonly string[]): Promise<Node> {
  const flags = [
    ...['proxy', 'upstream', 'admin', 'cluster.gossip'].map((p) => `${p}.bind-addr=127.0.0.1:0`),
    'cluster.secret=a-secret-of-at-least-thirty-two-bytes',
    `cluster.node-id=${id}`,
    `state-dir=${join(folder, id)}`,
    'log.format=json',
    'shutdown.delay=0',
    ...more,
  ].map((flag) => `--${flag}`)
  const startMs = performance.now()
  const program = new PikoProcess(id, [process.execPath, PIKO, 'server', ...flags])
  const ports = (await program.waitForMessage('node started')).fields as Record<string, number>
  const node = { program, ports, url: `http://127.0.0.1:${ports['admin-port']}` }
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1)
  console.log(`${id} is ready after ${seconds} s, with ${await memoryText(node)}`)
  return node
}

/** Prints the times of a search, and how long other requests waited. Returns the median. */
async function timeSearch(node: Node, search: string): Promise<number> {
  const cpuBefore = await metric(node, 'process_cpu_seconds_total')
  const times: number[] = []
  for (let i = 0; i < ROUNDS; i++) times.push(await timeOf(`${node.url}/api/v1/${search}`))
  const cpuMs = ((await metric(node, 'process_cpu_seconds_total')) - cpuBefore) * 1_000
  const waits: number[] = []
  for (let i = 0; i < ROUNDS; i++) {
    const [, waitMs] = await Promise.all([
      timeOf(`${node.url}/api/v1/${search}`),
      timeOf(`${node.url}/health`),
    ])
    waits.push(waitMs)
  }
  const cpu = `${(cpuMs / ROUNDS).toFixed(0)} ms of CPU`
  console.log(`${search}: ${spread(times)}, ${cpu}; a request beside it: ${spread(waits)}`)
  return median(times)
}

/** The time until the first rows are painted, each time with an empty cache. */
async function timePage({ url }: Node): Promise<number> {
  const browser = await chromium.launch({
    executablePath: '/usr/bin/chromium',
    args: ['--disable-gpu', '--disable-background-networking'],
  })
  const times: number[] = []
  for (let i = 0; i < 5; i++) {
    const page = await browser.newPage()
    await page.addInitScript(`window.painted = new Promise((resolve) => {
      const look = () => document.querySelector('tbody tr') === null
        ? requestAnimationFrame(look) : requestAnimationFrame(() => resolve(performance.now()))
      look()
    })`)
    await page.goto(`${url}/ui/#/agents`)
    times.push(await page.evaluate<number>('window.painted'))
    await page.close()
  }
  await browser.close()
  console.log(`the page shows its rows: ${spread(times)}`)
  return median(times)
}

async function timeOf(url: string): Promise<number> {
  const startMs = performance.now()
  const response = await fetch(url)
  const text = await response.text()
  if (!response.ok) throw new Error(`${url}: ${text}`)
  return performance.now() - startMs
}

async function memoryText(node: Node): Promise<string> {
  return `${Math.round((await metric(node, 'process_resident_memory_bytes')) / 1e6)} MB`
}

async function metric({ url }: Node, name: string): Promise<number> {
  const text = await (await fetch(`${url}/metrics`)).text()
  return Number(new RegExp(`^${name} (.+)$`, 'm').exec(text)?.[1])
}

function median(times: readonly number[]): number {
  return times.toSorted((a, b) => a - b)[Math.floor(times.length / 2)] as number
}

function spread(times: readonly number[]): string {
  return `${median(times).toFixed(0)} ms (at most ${Math.max(...times).toFixed(0)})`
}
