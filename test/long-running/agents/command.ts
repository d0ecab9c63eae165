import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { listen } from '#sdk/index.ts'
import { AGENT_RECORD } from '#server/features/agents/agent-record.ts'
import { LAST_SEEN, encodeListener } from '#server/features/agents/directory/last-seen.ts'
import { launchChromium } from '../../support/pages/browser.ts'
import type { CampaignCommand, Flags } from '../command.ts'
import { ProcessCluster, SECRET, type ServerNode } from '../cluster/process-cluster.ts'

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

async function run(flags: Flags): Promise<boolean> {
  const cluster = new ProcessCluster({
    nodeFlags: ({ stateDir }) => [`--cluster.secret=${SECRET}`, `--state-dir=${stateDir}`],
  })
  try {
    const first = await cluster.createNode()
    writeAgentRecords(first.stateDir, flags.number('enrolled'))
    await timeStart(first)
    const second = await cluster.createNode()
    await timeStart(second)
    const url = second.url('upstream')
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
    await cluster.stop()
  }
}

function writeAgentRecords(folder: string, count: number): void {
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

async function timeStart(node: ServerNode): Promise<void> {
  const startMs = performance.now()
  await node.start()
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1)
  console.log(`${node.name} is ready after ${seconds} s, with ${await memoryText(node)}`)
}

/** Prints the times of a search, and how long other requests waited. Returns the median. */
async function timeSearch(node: ServerNode, search: string): Promise<number> {
  const cpuBefore = await metric(node, 'process_cpu_seconds_total')
  const times: number[] = []
  for (let i = 0; i < ROUNDS; i++) times.push(await timeOf(`${node.url('admin')}/api/v1/${search}`))
  const cpuMs = ((await metric(node, 'process_cpu_seconds_total')) - cpuBefore) * 1_000
  const waits: number[] = []
  for (let i = 0; i < ROUNDS; i++) {
    const [, waitMs] = await Promise.all([
      timeOf(`${node.url('admin')}/api/v1/${search}`),
      timeOf(`${node.url('admin')}/health`),
    ])
    waits.push(waitMs)
  }
  const cpu = `${(cpuMs / ROUNDS).toFixed(0)} ms of CPU`
  console.log(`${search}: ${spread(times)}, ${cpu}; a request beside it: ${spread(waits)}`)
  return median(times)
}

/** The time until the first rows are painted, each time with an empty cache. */
async function timePage(node: ServerNode): Promise<number> {
  const browser = await launchChromium('')
  const times: number[] = []
  for (let i = 0; i < 5; i++) {
    const page = await browser.newPage()
    await page.addInitScript(`window.painted = new Promise((resolve) => {
      const look = () => document.querySelector('tbody tr') === null
        ? requestAnimationFrame(look) : requestAnimationFrame(() => resolve(performance.now()))
      look()
    })`)
    await page.goto(`${node.url('admin')}/ui/#/agents`)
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

async function memoryText(node: ServerNode): Promise<string> {
  return `${Math.round((await metric(node, 'process_resident_memory_bytes')) / 1e6)} MB`
}

async function metric(node: ServerNode, name: string): Promise<number> {
  const text = await (await fetch(`${node.url('admin')}/metrics`)).text()
  return Number(new RegExp(`^${name} (.+)$`, 'm').exec(text)?.[1])
}

function median(times: readonly number[]): number {
  return times.toSorted((a, b) => a - b)[Math.floor(times.length / 2)] as number
}

function spread(times: readonly number[]): string {
  return `${median(times).toFixed(0)} ms (at most ${Math.max(...times).toFixed(0)})`
}
