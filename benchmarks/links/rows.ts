import type { PacketShape } from './packet-link.ts'
import type { LinkShape } from './shaped-link.ts'

/**
 * A benchmark scenario: an emulated link and the workload on it. Each scenario is one row of a
 * result table.
 */
export interface Row {
  readonly name: string
  /** Group names that also select this scenario in `--rows`. */
  readonly groups: readonly string[]
  readonly table: 'far' | 'slow' | 'memory' | 'download' | 'upload' | 'outage' | 'failover'
  readonly title: string
  readonly load: Transfers | 'readers' | 'outage' | 'dead-link' | 'new-address'
  /**
   * Emulates the link with a rate-limiting TCP proxy. If neither this nor `packets` is set, the
   * agent connects to the node over loopback.
   */
  readonly shaped?: LinkShape
  /** Emulates the link at the packet level, with network namespaces. */
  readonly packets?: PacketShape
  /** If true, the client and the agent connect to different nodes. */
  readonly isRelayed?: boolean
  /**
   * If true, a competing transfer outside the tunnel, in the same direction, fills the bottleneck
   * queue.
   */
  readonly hasForeignFlow?: boolean
  /** If set, the RTT changes to this value halfway through the ramp-up. */
  readonly laterRttMs?: number
  readonly outageSeconds?: number
  /** How long the workload runs, or how long recovery is observed after an interruption. */
  readonly seconds: number
  /** The number of trials per setup under test. */
  readonly runs: number
  /**
   * A trial's expected throughput in Mbit/s, which the scheduler uses as an estimate of CPU load.
   * Infinity makes the trial run alone.
   */
  readonly busyMbit: number
}

type Transfers = 'download' | 'upload' | 'tcp' | 'crowd' | 'both-ways'

/** 1 Mbit/s in bytes per second. */
const MBIT = 125_000

const FAR = { bytesPerSecond: 200 * MBIT, rttMs: 100 }
const DSL = { bytesPerSecond: 2 * MBIT, rttMs: 40 }
const RADIO = { bytesPerSecond: 4_000, rttMs: 600 }

/**
 * The number of runs for noisy scenarios, where random packet loss makes throughput vary by a third
 * or more between runs.
 */
const NOISY_RUNS = 5

const CROWD_TITLE = '2 Mbit/s, 40 ms: a small request beside eight downloads'
const TRANSFERS = { download: 'download', upload: 'upload', tcp: 'TCP transfer' } as const

function basicRows(): Row[] {
  const exclusiveDefaults = { groups: ['basics'], seconds: 8, runs: 1, busyMbit: Infinity }
  const slow = { groups: ['basics'], table: 'slow', seconds: 20, runs: 1, busyMbit: 2 } as const
  return [
    ...(['download', 'upload', 'tcp'] as const).flatMap((load) => {
      const title = `200 Mbit/s, 100 ms: one ${TRANSFERS[load]}`
      const row: Row = { ...exclusiveDefaults, name: load, table: 'far', title, load, shaped: FAR }
      const relayed = { name: `${load}-relayed`, title: `${title}, relayed`, isRelayed: true }
      return [row, { ...row, ...relayed }]
    }),
    { ...slow, name: 'crowd', title: CROWD_TITLE, load: 'crowd', shaped: DSL },
    {
      ...slow,
      name: 'tbf',
      title: `${CROWD_TITLE}, with a queue that drops packets`,
      load: 'crowd',
      packets: { ...DSL, queueMs: 100 },
    },
    {
      ...slow,
      name: 'radio',
      title: '32 kbit/s, 600 ms: a small request beside a transfer each way',
      load: 'both-ways',
      shaped: RADIO,
      seconds: 120,
    },
    {
      ...exclusiveDefaults,
      name: 'readers',
      table: 'memory',
      title: '1,000 clients that never read',
      load: 'readers',
    },
  ]
}

/** Builds a download scenario and an upload scenario, each with concurrent small requests. */
function rateRows(
  name: string,
  description: string,
  packets: PacketShape,
  overrides?: Partial<Row>,
): Row[] {
  const defaults = { seconds: 20, runs: 3, busyMbit: packets.bytesPerSecond / MBIT, ...overrides }
  const title = `${describe(packets)}, ${description}`
  const buildRow = (load: 'download' | 'upload'): Row => {
    const groups = ['rates', name]
    return { name: `${name}-${load}`, groups, table: load, title, load, packets, ...defaults }
  }
  return [buildRow('download'), buildRow('upload')]
}

function sharedRows(mbit: number, queueMs: number): Row[] {
  const description = `a foreign flow, queue of ${queueMs / 1_000} s`
  const overrides = { hasForeignFlow: true, seconds: 32, runs: NOISY_RUNS }
  return rateRows(`shared-${queueMs}`, description, buildShape(mbit, 30, queueMs), overrides)
}

function lossyRows(congestion: 'bbr' | 'cubic', percent: number, busyMbit: number): Row[] {
  const description = `${percent} % loss, ${congestion.toUpperCase()}`
  const packets = { ...buildShape(20, 100, 100), loss: percent / 100, congestion }
  const runs = congestion === 'cubic' ? NOISY_RUNS : 3
  return rateRows(`${congestion}-${percent}`, description, packets, { busyMbit, runs })
}

function jitterRows(jitterMs: number, shape: PacketShape): Row[] {
  return rateRows(`jitter-${jitterMs}`, `jitter of ${jitterMs} ms`, { ...shape, jitterMs })
}

function outageRows(): Row[] {
  const defaults = { groups: ['outages'], packets: buildShape(2, 60, 100), busyMbit: 2 }
  const buildOutageRow = (outageSeconds: number): Row => ({
    ...defaults,
    name: `outage-${outageSeconds}`,
    table: 'outage',
    title: `${describe(defaults.packets)}, an outage of ${outageSeconds} s`,
    load: 'outage',
    outageSeconds,
    // TCP backs off exponentially, so the next retransmission may come a full outage duration after
    // the link is restored.
    seconds: outageSeconds + 15,
    runs: 10,
  })
  const failover = { ...defaults, table: 'failover', seconds: 60, runs: 9 } as const
  return [
    ...[5, 20, 45].map(buildOutageRow),
    { ...failover, name: 'dead-link', load: 'dead-link', title: "one of two agents' links dies" },
    { ...failover, name: 'new-address', load: 'new-address', title: 'a new NAT address' },
  ]
}

function buildShape(mbit: number, rttMs: number, queueMs: number): PacketShape {
  return { bytesPerSecond: mbit * MBIT, rttMs, queueMs }
}

function describe({ bytesPerSecond, rttMs }: LinkShape): string {
  return `${bytesPerSecond / MBIT} Mbit/s, ${rttMs} ms`
}

export const ROWS: readonly Row[] = [
  ...basicRows(),
  ...rateRows('clean', 'clean', buildShape(50, 100, 100), { busyMbit: 100 }),
  ...sharedRows(10, 100),
  ...sharedRows(10, 500),
  ...sharedRows(4, 1_000),
  ...lossyRows('bbr', 0.1, 20),
  ...lossyRows('bbr', 1, 20),
  // Under packet loss, CUBIC reaches only a fraction of the link's bandwidth.
  ...lossyRows('cubic', 0.1, 10),
  ...lossyRows('cubic', 1, 2),
  ...jitterRows(40, buildShape(20, 40, 400)),
  ...jitterRows(150, buildShape(10, 50, 800)),
  ...rateRows('rising', 'rising to 200 ms', buildShape(20, 10, 200), { laterRttMs: 200 }),
  ...outageRows(),
]
