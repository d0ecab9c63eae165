import type { PacketShape } from './packet-link.ts'
import type { LinkShape } from './shaped-link.ts'

/** A row of a table: a link, and the load on it. */
export interface Row {
  readonly name: string
  /** Further names by which `--rows` selects it. */
  readonly groups: readonly string[]
  readonly table: 'far' | 'slow' | 'memory' | 'download' | 'upload' | 'outage' | 'failover'
  readonly title: string
  readonly load: Transfers | 'readers' | 'outage' | 'dead-link' | 'new-address'
  /** The link, as a TCP proxy. Without a link, the agent reaches the node by the loopback. */
  readonly shaped?: LinkShape
  /** The link, as a carrier of packets. */
  readonly packets?: PacketShape
  /** The client uses another node than the agent. */
  readonly isRelayed?: boolean
  /** A direct transfer in the same direction fills the queue. */
  readonly hasForeignFlow?: boolean
  /** The round trip from the middle of the ramp on. */
  readonly laterRttMs?: number
  readonly outageSeconds?: number
  /** How long the load runs, or how long it is watched after an interruption. */
  readonly seconds: number
  /** The trials of each contender. */
  readonly runs: number
  /** The Mbit/s that a trial moves, which stand for its processor time. Infinity runs alone. */
  readonly busyMbit: number
}

type Transfers = 'download' | 'upload' | 'tcp' | 'crowd' | 'both-ways'

/** Bytes per second. */
const MBIT = 125_000

const FAR = { bytesPerSecond: 200 * MBIT, rttMs: 100 }
const DSL = { bytesPerSecond: 2 * MBIT, rttMs: 40 }
const RADIO = { bytesPerSecond: 4_000, rttMs: 600 }

/** Where the luck of single losses decides a rate, runs differ by a third or more. */
const SCATTERED_RUNS = 5

const CROWD = '2 Mbit/s, 40 ms: a small request beside eight downloads'
const TRANSFERS = { download: 'download', upload: 'upload', tcp: 'TCP transfer' } as const

function basicRows(): Row[] {
  const alone = { groups: ['basics'], seconds: 8, runs: 1, busyMbit: Infinity }
  const slow = { groups: ['basics'], table: 'slow', seconds: 20, runs: 1, busyMbit: 2 } as const
  return [
    ...(['download', 'upload', 'tcp'] as const).flatMap((load) => {
      const title = `200 Mbit/s, 100 ms: one ${TRANSFERS[load]}`
      const row: Row = { ...alone, name: load, table: 'far', title, load, shaped: FAR }
      const relayed = { name: `${load}-relayed`, title: `${title}, relayed`, isRelayed: true }
      return [row, { ...row, ...relayed }]
    }),
    { ...slow, name: 'crowd', title: CROWD, load: 'crowd', shaped: DSL },
    {
      ...slow,
      name: 'tbf',
      title: `${CROWD}, with a queue that drops packets`,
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
      ...alone,
      name: 'readers',
      table: 'memory',
      title: '1,000 clients that never read',
      load: 'readers',
    },
  ]
}

/** A download and an upload, each with a small request beside it. */
function rateRows(name: string, what: string, packets: PacketShape, more?: Partial<Row>): Row[] {
  const usual = { seconds: 20, runs: 3, busyMbit: packets.bytesPerSecond / MBIT, ...more }
  const title = `${describe(packets)}, ${what}`
  const rowOf = (load: 'download' | 'upload'): Row => {
    const groups = ['rates', name]
    return { name: `${name}-${load}`, groups, table: load, title, load, packets, ...usual }
  }
  return [rowOf('download'), rowOf('upload')]
}

function sharedRows(mbit: number, queueMs: number): Row[] {
  const what = `a foreign flow, queue of ${queueMs / 1_000} s`
  const more = { hasForeignFlow: true, seconds: 32, runs: SCATTERED_RUNS }
  return rateRows(`shared-${queueMs}`, what, shapeOf(mbit, 30, queueMs), more)
}

function lossyRows(congestion: 'bbr' | 'cubic', percent: number, busyMbit: number): Row[] {
  const what = `${percent} % loss, ${congestion.toUpperCase()}`
  const packets = { ...shapeOf(20, 100, 100), loss: percent / 100, congestion }
  const runs = congestion === 'cubic' ? SCATTERED_RUNS : 3
  return rateRows(`${congestion}-${percent}`, what, packets, { busyMbit, runs })
}

function jitterRows(jitterMs: number, shape: PacketShape): Row[] {
  return rateRows(`jitter-${jitterMs}`, `jitter of ${jitterMs} ms`, { ...shape, jitterMs })
}

function outageRows(): Row[] {
  const usual = { groups: ['outages'], packets: shapeOf(2, 60, 100), busyMbit: 2 }
  const outageOf = (outageSeconds: number): Row => ({
    ...usual,
    name: `outage-${outageSeconds}`,
    table: 'outage',
    title: `${describe(usual.packets)}, an outage of ${outageSeconds} s`,
    load: 'outage',
    outageSeconds,
    // TCP doubles its pauses, so it may try again only when as much time has passed once more.
    seconds: outageSeconds + 15,
    runs: 10,
  })
  const failover = { ...usual, table: 'failover', seconds: 60, runs: 9 } as const
  return [
    ...[5, 20, 45].map(outageOf),
    { ...failover, name: 'dead-link', load: 'dead-link', title: "one of two agents' links dies" },
    { ...failover, name: 'new-address', load: 'new-address', title: 'a new NAT address' },
  ]
}

function shapeOf(mbit: number, rttMs: number, queueMs: number): PacketShape {
  return { bytesPerSecond: mbit * MBIT, rttMs, queueMs }
}

function describe({ bytesPerSecond, rttMs }: LinkShape): string {
  return `${bytesPerSecond / MBIT} Mbit/s, ${rttMs} ms`
}

export const ROWS: readonly Row[] = [
  ...basicRows(),
  ...rateRows('clean', 'clean', shapeOf(50, 100, 100), { busyMbit: 100 }),
  ...sharedRows(10, 100),
  ...sharedRows(10, 500),
  ...sharedRows(4, 1_000),
  ...lossyRows('bbr', 0.1, 20),
  ...lossyRows('bbr', 1, 20),
  // With loss, CUBIC uses only a part of the link.
  ...lossyRows('cubic', 0.1, 10),
  ...lossyRows('cubic', 1, 2),
  ...jitterRows(40, shapeOf(20, 40, 400)),
  ...jitterRows(150, shapeOf(10, 50, 800)),
  ...rateRows('rising', 'rising to 200 ms', shapeOf(20, 10, 200), { laterRttMs: 200 }),
  ...outageRows(),
]
