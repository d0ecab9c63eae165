import { BenchError } from './bench-error.ts'

/** A workload of concurrent GET requests for a response of a fixed size. */
export interface RequestCell {
  readonly kind: 'requests'
  readonly name: string
  readonly sizeBytes: number
  readonly connections: number
  /** Extra headers sent with each request, as `Name: value` lines. */
  readonly fields: readonly string[]
  /**
   * Fixed request rate per second. If unset, each connection sends its next request as soon as the
   * previous response arrives.
   */
  readonly rate?: number
  /**
   * Enables TLS on both hops. `kept` reuses keep-alive connections. `full` and `resumed` perform
   * that kind of handshake for every request.
   */
  readonly tls?: 'kept' | 'full' | 'resumed'
}

/** A workload that transfers a 1 GiB body on one connection, as a download or an upload. */
export interface StreamCell {
  readonly kind: 'stream'
  readonly name: string
  readonly direction: 'down' | 'up'
}

/** A benchmark workload. The report has one table per cell. */
export type Cell = RequestCell | StreamCell

export const STREAM_BYTES = 2 ** 30

const SIZES: Readonly<Record<string, number>> = {
  '100B': 100,
  '1KiB': 1_024,
  '64KiB': 65_536,
  '1MiB': 1_048_576,
}
const CONNECTIONS: readonly number[] = [1, 32, 256]
const RATES: readonly number[] = [1_000, 4_000]

/** The headers that a browser sends when the user follows a link (14 including Host). */
const BROWSER_HEADERS: readonly string[] = [
  'User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0',
  'Accept: text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,*/*;q=0.8',
  'Accept-Language: en-US,en;q=0.5',
  'Accept-Encoding: gzip, deflate, br, zstd',
  'Referer: https://app.example.com/items?page=2',
  'Cookie: session=3f6c1d0a9b8e47f2a1c5; theme=dark; _ga=GA1.2.1234567890.1700000000',
  'Upgrade-Insecure-Requests: 1',
  'Sec-Fetch-Dest: document',
  'Sec-Fetch-Mode: navigate',
  'Sec-Fetch-Site: same-origin',
  'Sec-Fetch-User: ?1',
  'Priority: u=0, i',
  'Cache-Control: max-age=0',
]

/** The response body sizes that the origin serves, in bytes. */
export const RESPONSE_SIZES: readonly number[] = Object.values(SIZES)

/** The workloads that run by default: those for which Piko has performance targets. */
const DEFAULT_CELLS = '100B@1,100B@32,100B@256,browser,64KiB@32,1MiB@32,1000/s,4000/s,down,up'

const SMALL = { kind: 'requests', sizeBytes: 100, connections: 32, fields: [] } as const
/** Requests as production sends them: with TLS and a token, and relayed through a second node. */
export const PRODUCTION_CELL: RequestCell = { ...SMALL, name: 'production', tls: 'kept' }
const TLS_CELLS: readonly RequestCell[] = [
  { ...SMALL, name: 'tls@1', tls: 'kept', connections: 1 },
  { ...SMALL, name: 'tls@32', tls: 'kept' },
  { ...SMALL, name: 'tls-full', tls: 'full' },
  { ...SMALL, name: 'tls-resumed', tls: 'resumed' },
  PRODUCTION_CELL,
]

export function hasTls(cell: Cell): boolean {
  return cell.kind === 'requests' && cell.tls !== undefined
}

const SIZE_NAMES = Object.keys(SIZES).join(', ')
const OTHER_NAMES = ['browser', ...RATES.map((rate) => `${rate}/s`), 'down', 'up'].join(', ')
const TLS_NAMES = TLS_CELLS.map(({ name }) => name).join(', ')
export const CELLS_HELP = `${SIZE_NAMES} @ ${CONNECTIONS.join(', ')}; ${OTHER_NAMES}; ${TLS_NAMES}`

/**
 * Parses the `--cells` flag: `all`, or a list such as `100B@32,1MiB@256,down`. Throws a BenchError
 * for an unknown name.
 */
export function parseCells(text = DEFAULT_CELLS): readonly Cell[] {
  return text === 'all' ? allCells() : text.split(',').map(parseCell)
}

function allCells(): Cell[] {
  const streams = [streamCell('down'), streamCell('up')]
  return [...allRequestCells(), BROWSER_CELL, ...RATES.map(pacedCell), ...streams, ...TLS_CELLS]
}

function parseCell(name: string): Cell {
  const cell = allCells().find((candidate) => candidate.name === name)
  if (cell === undefined) throw new BenchError(`no cell is called ${name}; there are ${CELLS_HELP}`)
  return cell
}

function allRequestCells(): RequestCell[] {
  return Object.entries(SIZES).flatMap(([size, sizeBytes]) =>
    CONNECTIONS.map((connections) => ({
      kind: 'requests' as const,
      name: `${size}@${connections}`,
      sizeBytes,
      connections,
      fields: [],
    })),
  )
}

/** Requests with realistic browser headers, which expose the cost of header parsing and logging. */
const BROWSER_CELL: RequestCell = {
  kind: 'requests',
  name: 'browser',
  sizeBytes: 100,
  connections: 32,
  fields: BROWSER_HEADERS,
}

/**
 * Builds a fixed-rate workload. The rate is below saturation, so the measured latency reflects the
 * proxy path rather than queueing.
 */
function pacedCell(rate: number): RequestCell {
  return { kind: 'requests', name: `${rate}/s`, sizeBytes: 100, connections: 64, fields: [], rate }
}

function streamCell(direction: 'down' | 'up'): StreamCell {
  return { kind: 'stream', name: direction, direction }
}

export function cellTitle(cell: Cell): string {
  if (cell.kind === 'stream') return `1 GiB in one stream, ${cell.direction}`
  if (cell === BROWSER_CELL) return 'GET 100B with the head of a browser, 32 connections'
  if (cell === PRODUCTION_CELL) return 'GET 100B with TLS and a token, relayed, 32 connections'
  if (cell.rate !== undefined) return `GET 100B, ${cell.rate} per second`
  if (cell.tls === 'full' || cell.tls === 'resumed') return `GET 100B, ${cell.tls} TLS handshake`
  const [size] = cell.tls === 'kept' ? ['100B with TLS'] : cell.name.split('@')
  return `GET ${size}, ${cell.connections} connection${cell.connections === 1 ? '' : 's'}`
}
