import { once } from 'node:events'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { onTestFinished } from 'vitest'
import { RunningProgram } from './running-program.ts'

/** The demo as `make demo` starts it, at free ports. */
export function startDemo(ports: { proxy?: number } = {}): RunningProgram {
  const demo = new RunningProgram([
    '--import',
    'tsx',
    'examples/demo/main.ts',
    `--proxy-port=${ports.proxy ?? 0}`,
    '--upstream-port=0',
    '--admin-port=0',
  ])
  // Stop it gracefully first. If it were killed, it could not stop its child processes.
  onTestFinished(async () => void (await demo.stop('SIGTERM')))
  return demo
}

export async function get(port: number, headers: Record<string, string>): Promise<string> {
  const sent = request({ host: '127.0.0.1', port, headers, agent: false }).end()
  const [response] = (await once(sent, 'response')) as [NodeJS.ReadableStream]
  return text(response)
}

/** What the demo runs: the cluster, its nodes, and the agents. */
const NAMES = ['cluster', 'n1', 'n2', 'n3', 'agent-1', 'agent-2']

export async function pidOf(demo: RunningProgram, name: string): Promise<number> {
  return Number((await demo.line(new RegExp(`^${name} \\| pid (\\d+)`)))[1])
}

export async function pidsOf(demo: RunningProgram): Promise<number[]> {
  return Promise.all(NAMES.map(async (name) => pidOf(demo, name)))
}

export const all = (value: boolean) => NAMES.map(() => value)
