import type { Deployment, Layout } from './deployment.ts'
import type { Testbed } from './testbed.ts'
import { prepareEcho, preparePsql, prepareRsync, prepareSsh, type Workload } from './workloads.ts'

const STALL_MS_MAX = { graceful: 2_000, abrupt: 15_000 }

interface EventContext {
  readonly testbed: Testbed
  readonly deployment: Deployment
  /** The nodes with tunnels. Disrupting all of them in turn hits every connection. */
  readonly nodes: readonly number[]
  /** Resolves once all clients make progress again. */
  readonly recover: () => Promise<void>
}

interface Disruption {
  readonly name: string
  readonly stallMsMax: number
  run(context: EventContext): Promise<void>
}

export interface Scenario extends Layout {
  prepare(testbed: Testbed): Promise<Workload>[]
  readonly events: readonly Disruption[]
}

function restartNodes(signal: NodeJS.Signals): Disruption {
  return {
    name: `${signal} and restart of each node`,
    stallMsMax: signal === 'SIGTERM' ? STALL_MS_MAX.graceful : STALL_MS_MAX.abrupt,
    async run({ deployment, nodes, recover }) {
      for (const index of nodes) {
        await deployment.stopNode(index, signal)
        // In a cluster, connections must resume while the node is still down.
        if (nodes.length > 1) await recover()
        await deployment.startNode(index)
        await recover()
      }
    },
  }
}

function changeAddress(end: 'agent' | 'client'): Disruption {
  return {
    name: `new address of the ${end}`,
    stallMsMax: STALL_MS_MAX.abrupt,
    async run({ testbed, recover }) {
      testbed.changeAddress(testbed[`${end}Host`])
      await recover()
    },
  }
}

const KILL_WORKERS: Disruption = {
  name: 'SIGKILL of each worker',
  stallMsMax: STALL_MS_MAX.abrupt,
  async run({ deployment, nodes, recover }) {
    for (const pid of nodes.flatMap((index) => deployment.getWorkerPids(index))) {
      process.kill(pid, 'SIGKILL')
      await recover()
    }
  },
}

const RESTART_BALANCER: Disruption = {
  name: 'restart of haproxy',
  stallMsMax: STALL_MS_MAX.graceful,
  async run({ deployment, recover }) {
    await deployment.restartBalancer()
    await recover()
  },
}

/** Unlike a crashed process, an unreachable machine sends no resets. */
const ISOLATE_NODES: Disruption = {
  name: 'network outage of each node',
  stallMsMax: STALL_MS_MAX.abrupt,
  async run({ testbed, nodes, recover }) {
    for (const host of nodes.map((index) => testbed.nodeHosts[index])) {
      testbed.changeAddress(host)
      await recover()
      testbed.network.replaceAddress(host, `${host.address}/24`)
      await recover()
    }
  },
}

// The crash comes first, because agents redial faster for a while after an announced restart.
const NODE_EVENTS = [restartNodes('SIGKILL'), restartNodes('SIGTERM'), KILL_WORKERS]

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  forward: {
    entryNodes: [0, 1, 2],
    tunnelNodes: [0, 1, 2],
    prepare: (bed) => [prepareSsh(bed), prepareRsync(bed, 1024, 'upload'), preparePsql(bed)],
    events: [...NODE_EVENTS, RESTART_BALANCER, changeAddress('agent'), changeAddress('client')],
  },
  'node-outage': {
    entryNodes: [0, 1, 2],
    tunnelNodes: [0, 1, 2],
    prepare: (bed) => [prepareSsh(bed), prepareRsync(bed, 256, 'download'), preparePsql(bed)],
    events: [ISOLATE_NODES],
  },
  'single-node': {
    entryNodes: [0],
    tunnelNodes: [0],
    prepare: (bed) => [prepareSsh(bed), prepareRsync(bed, 256, 'download'), preparePsql(bed)],
    // The stall includes the time for which the only node is down.
    events: NODE_EVENTS.map((event) => ({ ...event, stallMsMax: STALL_MS_MAX.abrupt })),
  },
  // These clients cannot survive their own node, so it has no tunnels and keeps running.
  'plain-clients': {
    entryNodes: [0],
    tunnelNodes: [1, 2],
    prepare: (bed) => [prepareEcho(bed, 'websocket'), prepareEcho(bed, 'tcp')],
    events: [...NODE_EVENTS, changeAddress('agent'), ISOLATE_NODES],
  },
}
