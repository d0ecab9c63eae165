import type { LinkShape } from './shaped-link.ts'

/** A row of the table: a link, and the load on it. */
export interface Row {
  readonly name: string
  readonly title: string
  readonly load: 'download' | 'upload' | 'tcp' | 'crowd' | 'both-ways' | 'readers'
  /** Without it, the agent is connected to the node by the loopback. */
  readonly link?: LinkShape
  /** The client uses another node than the agent. */
  readonly isRelayed?: boolean
  /** The kernel limits the rate. */
  readonly hasTbf?: boolean
  readonly seconds: number
}

const FAR = { bytesPerSecond: 25_000_000, rttMs: 100 }
const DSL = { bytesPerSecond: 250_000, rttMs: 40 }
const RADIO = { bytesPerSecond: 4_000, rttMs: 600 }

const CROWD = '2 Mbit/s, 40 ms: a small request beside eight downloads'
const TRANSFERS = { download: 'download', upload: 'upload', tcp: 'TCP transfer' } as const

export const ROWS: readonly Row[] = [
  ...(['download', 'upload', 'tcp'] as const).flatMap((load) => {
    const title = `200 Mbit/s, 100 ms: one ${TRANSFERS[load]}`
    const row = { name: load, title, load, link: FAR, seconds: 8 }
    return [row, { ...row, name: `${load}-relayed`, title: `${title}, relayed`, isRelayed: true }]
  }),
  { name: 'crowd', title: CROWD, load: 'crowd', link: DSL, seconds: 20 },
  { name: 'tbf', title: `${CROWD}, with tbf`, load: 'crowd', link: DSL, hasTbf: true, seconds: 20 },
  {
    name: 'radio',
    title: '32 kbit/s, 600 ms: a transfer each way, and a small request',
    load: 'both-ways',
    link: RADIO,
    seconds: 120,
  },
  { name: 'readers', title: '1,000 readers that never read', load: 'readers', seconds: 8 },
]

/** Whether a row needs so little CPU that it runs beside others. */
export function isSlow({ load }: Row): boolean {
  return load === 'crowd' || load === 'both-ways'
}
