import { loadavg } from 'node:os'
import { Deployment, PORTS } from './deployment.ts'
import type { Scenario } from './scenarios.ts'
import { waitUntil, type Program, type Testbed } from './testbed.ts'
import type { Client, Workload } from './workloads.ts'

/** Progress right after an event may come from buffers. This also spans a health check. */
const SETTLE_MS = 2_500
const FINISH_TIMEOUT_MS = 300_000

type Connection = Workload & Client

/** Keeps one connection per client open through all events. Returns whether all checks passed. */
export async function runTrial(testbed: Testbed, scenario: Scenario): Promise<boolean> {
  const deployment = new Deployment(testbed, scenario)
  const [workloads] = await Promise.all([
    Promise.all(scenario.prepare(testbed)),
    deployment.start(),
  ])
  const agent = await startEnds(testbed, workloads)
  const connections = workloads.map((workload) => Object.assign(workload.startClient(), workload))
  const recover = async () => waitForProgress(connections)
  await recover()
  for (const { probe } of connections) probe.takeStallMs()
  const results: boolean[] = []
  for (const event of scenario.events) {
    testbed.log('test', event.name)
    const previousResumes = agent.count('connection resumed')
    await event.run({ testbed, deployment, nodes: scenario.tunnelNodes, recover })
    const resumes = agent.count('connection resumed') - previousResumes
    const stallsMs = connections.map(({ probe }) => probe.takeStallMs())
    const stalls = connections.map(({ endpoint }, i) => `${endpoint} ${seconds(stallsMs[i])}`)
    results.push(
      report(
        resumes >= connections.length && Math.max(...stallsMs) <= event.stallMsMax,
        `${event.name}: ${stalls.join(', ')}; ${resumes} resumes; load ${loadavg()[0]}`,
      ),
    )
  }
  if (deployment.stopTimesMs.length > 0)
    console.log(`       node shutdown: ${deployment.stopTimesMs.map(seconds).join(', ')}`)
  results.push(...(await Promise.all(connections.map(verify))))
  await deployment.stop()
  return results.every(Boolean)
}

/** Starts the agent and `piko forward`, and returns the agent. */
async function startEnds(testbed: Testbed, workloads: readonly Workload[]): Promise<Program> {
  const connect = (port: number) => ({ url: `http://${testbed.balancerHost.address}:${port}` })
  const ports = workloads.map(({ endpoint, port }) => ({
    endpoint_id: endpoint,
    addr: `127.0.0.1:${port}`,
  }))
  const agent = testbed.runPiko('agent', testbed.agentHost, ['agent', 'start'], {
    connect: connect(PORTS.upstream),
    listeners: workloads.map(({ protocol = 'tcp' }, i) => ({ ...ports[i], protocol })),
  })
  await waitUntil('the tunnels', () => agent.count('connected"') >= workloads.length)
  const config = { connect: connect(PORTS.proxy), ports }
  const forward = testbed.runPiko('forward', testbed.clientHost, ['forward', 'start'], config)
  await Promise.all(ports.map(async ({ addr }) => forward.waitForLine(addr)))
  return agent
}

async function waitForProgress(connections: readonly Connection[]): Promise<void> {
  const settledAtMs = performance.now() + SETTLE_MS
  for (const { endpoint, probe } of connections)
    await waitUntil(`progress of ${endpoint}`, () => {
      const { isRunning, lines } = probe.program
      if (!isRunning) throw new Error(`${endpoint} exited early: ${lines.slice(-5).join('\n')}`)
      return probe.lastProgressAtMs > settledAtMs
    })
}

async function verify(connection: Connection): Promise<boolean> {
  const { endpoint, probe } = connection
  const { child } = probe.program
  connection.finish?.()
  const hasExited = () => !probe.program.isRunning && child.stdout.readableEnded
  await waitUntil(`${endpoint} to exit`, hasExited, FINISH_TIMEOUT_MS)
  const isIntact = await connection.isIntact()
  const count = connection.countConnections()
  return report(
    child.exitCode === 0 && isIntact && count === 1,
    `${endpoint}: exit code ${child.exitCode}, data ${isIntact ? 'intact' : 'corrupt'}, ` +
      `connections at the service: ${count}`,
  )
}

function report(hasPassed: boolean, text: string): boolean {
  console.log(`  ${hasPassed ? 'ok  ' : 'FAIL'} ${text}`)
  return hasPassed
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(2)} s`
}
