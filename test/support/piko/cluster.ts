import { onTestFinished } from 'vitest'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import type { RunningServer } from './piko.ts'
import { ENDPOINT, startServer } from './piko.ts'
import { TcpBalancer } from '#cli/test-cluster/tcp-balancer.ts'
import { formatHostPort } from '#std/host-port.ts'
import type { HostPort } from '#std/host-port.ts'
import { BUNDLE, RunningProgram } from './running-program.ts'

/** A node of a cluster in this process. */
export interface ClusterMember extends RunningServer {
  readonly id: string
}

export interface ClusterOptions {
  /** The flags of every node: `['--cluster.secret', 'x']`. */
  readonly flags?: readonly string[]
  /** The configuration file of every node. */
  readonly yaml?: string
}

/** Starts `n1`, `n2`, …; resolves when each knows all others. They are shut down after the test. */
export async function startCluster(
  count: number,
  { flags = [], yaml = '' }: ClusterOptions = {},
): Promise<ClusterMember[]> {
  const first = await startMember('n1', flags, yaml)
  const join = ['--cluster.join', formatHostPort(first.addresses.gossip)]
  const others = await Promise.all(
    Array.from({ length: count - 1 }, async (_, i) =>
      startMember(`n${i + 2}`, [...join, ...flags], yaml),
    ),
  )
  const all = [first, ...others]
  // The two addresses of a node are the last entries that the others learn of it.
  await Promise.all(
    all.map(async ({ log }) => log.logged('node advertised an address', 2 * (count - 1))),
  )
  return all
}

export async function startMember(
  id: string,
  flags: readonly string[] = [],
  yaml = '',
): Promise<ClusterMember> {
  return { id, ...(await startServer(['--cluster.node-id', id, ...flags], yaml)) }
}

/** A free loopback address, for nodes whose address must be known before they start. */
export async function freeAddress(): Promise<HostPort> {
  const { port } = await freePorts('port')
  return { host: '127.0.0.1', port }
}

/** Starts a load balancer for the addresses that `ports` returns. Closed after the test. */
export async function startBalancer(ports: () => readonly HostPort[]): Promise<HostPort> {
  const balancer = new TcpBalancer(ports)
  onTestFinished(async () => balancer.close())
  return balancer.listen({ host: '127.0.0.1', port: 0 }, 'upstream')
}

/** A node in a separate process, for tests that kill it. */
export interface NodeProcess {
  readonly program: RunningProgram
  readonly upstream: HostPort
  readonly proxy: HostPort
  readonly admin: HostPort
  readonly gossip: HostPort
}

/** Starts a node from the built program, at free loopback ports. `under` is a command prefix. */
export async function startNodeProcess(
  id: string,
  flags: readonly string[] = [],
  bundle = BUNDLE,
  under: readonly string[] = [],
): Promise<NodeProcess> {
  const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip']
  const args = [
    bundle,
    'server',
    `--cluster.node-id=${id}`,
    ...(flags.some((flag) => flag.startsWith('--shutdown.delay')) ? [] : ['--shutdown.delay=0']),
    ...ports
      .filter((port) => !flags.some((flag) => flag.startsWith(`--${port}.bind-addr`)))
      .map((port) => `--${port}.bind-addr=127.0.0.1:0`),
    ...flags,
  ]
  const program = new RunningProgram(args, {}, under)
  const { input: line } = await program.line(/"msg":"node started"/)
  const fields = JSON.parse(line) as Record<string, unknown>
  const at = (name: string) => ({ host: '127.0.0.1', port: Number(fields[`${name}-port`]) })
  return {
    program,
    upstream: at('upstream'),
    proxy: at('proxy'),
    admin: at('admin'),
    gossip: at('gossip'),
  }
}

/** The process ids of its two workers, in the order in which they started. */
export async function workersOf({ program }: NodeProcess): Promise<[number, number]> {
  const [, first] = await program.line(/"worker started".*"pid":(\d+)/)
  const [, second] = await program.line(new RegExp(`"worker started".*"pid":(?!${first}\\b)(\\d+)`))
  return [Number(first), Number(second)]
}

/** Resolves when `node` knows that the endpoint has `upstreams` upstreams on the node `ownerId`. */
export async function waitForEndpoint(
  node: RunningServer,
  ownerId: string,
  { endpointId = ENDPOINT, upstreams = 1 }: { endpointId?: string; upstreams?: number } = {},
): Promise<void> {
  await node.log.entry('endpoint changed', (fields) => {
    return (
      fields['node-id'] === ownerId &&
      fields['endpoint-id'] === endpointId &&
      fields['upstreams'] === upstreams
    )
  })
}

/** Requests a page of the admin port. */
export async function adminPage(
  node: RunningServer,
  path: string,
): Promise<{ status: number; text: string }> {
  const response = await fetch(`http://127.0.0.1:${node.addresses.admin.port}${path}`)
  return { status: response.status, text: await response.text() }
}

/** The value of the first metric line that begins with `line`; 0 without one. */
export async function metricOf(node: RunningServer, line: string): Promise<number> {
  return metricIn((await adminPage(node, '/metrics')).text, line)
}

/** Like `metricOf`, for a metrics page that has already been fetched. */
export function metricIn(text: string, line: string): number {
  const found = text.split('\n').find((candidate) => candidate.startsWith(line))
  return Number(found?.split(' ').at(-1) ?? 0)
}

/** Gives a node a peer, so that it drains as soon as it is stopped. */
export async function addPeer(node: RunningServer): Promise<void> {
  await startMember('peer', ['--cluster.join', formatHostPort(node.addresses.gossip)])
  await node.log.logged('node advertised an address', 2)
}
