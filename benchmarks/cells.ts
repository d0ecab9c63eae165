import { BenchError } from './bench-error.ts'

/** Keep-alive connections that send GET requests for a response of one size. */
export interface RequestCell {
  readonly kind: 'requests'
  readonly name: string
  readonly sizeBytes: number
  readonly connections: number
  /** Fields of each request, beside those that every request has. */
  readonly fields: readonly string[]
  /** Requests per second. Without it, each response is followed by the next request. */
  readonly rate?: number
  /** TLS on both hops: on kept connections, or with a handshake for each request. */
  readonly tls?: 'kept' | 'full' | 'resumed'
}

/** One body of a GiB on one connection. `down` is a download. */
export interface StreamCell {
  readonly kind: 'stream'
  readonly name: string
  readonly direction: 'down' | 'up'
}

/** One cell of the table: a kind of load. */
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

/** With Host the 14 fields that a browser sends when a link is followed. */
const BROWSER_FIELDS: readonly string[] = [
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

/** The response sizes that the origin serves. */
export const ANSWER_SIZES: readonly number[] = Object.values(SIZES)

/** The cells with design goals. */
const DEFAULT_CELLS = '100B@1,100B@32,100B@256,browser,64KiB@32,1MiB@32,1000/s,4000/s,down,up'

const SMALL = { kind: 'requests', sizeBytes: 100, connections: 32, fields: [] } as const
const TLS_CELLS: readonly RequestCell[] = [
  { ...SMALL, name: 'tls@1', tls: 'kept', connections: 1 },
  { ...SMALL, name: 'tls@32', tls: 'kept' },
  { ...SMALL, name: 'tls-full', tls: 'full' },
  { ...SMALL, name: 'tls-resumed', tls: 'resumed' },
]

export function hasTls(cell: Cell): boolean {
  return cell.kind === 'requests' && cell.tls !== undefined
}

const SIZE_NAMES = Object.keys(SIZES).join(', ')
const OTHER_NAMES = ['browser', ...RATES.map((rate) => `${rate}/s`), 'down', 'up'].join(', ')
const TLS_NAMES = TLS_CELLS.map(({ name }) => name).join(', ')
export const CELLS_HELP = `${SIZE_NAMES} @ ${CONNECTIONS.join(', ')}; ${OTHER_NAMES}; ${TLS_NAMES}`

/** Reads `100B@32,1MiB@256,down`, or `all`. Throws a BenchError. */
export function parseCells(text = DEFAULT_CELLS): readonly Cell[] {
  return text === 'all' ? allCells() : text.split(',').map(parseCell)
}

function allCells(): Cell[] {
  const streams = [streamCell('down'), streamCell('up')]
  return [...allRequestCells(), BROWSER_CELL, ...RATES.map(pacedCell), ...streams, ...TLS_CELLS]
}

function parseCell(name: string): Cell {
  const cell = allCells().find((known) => known.name === name)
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

/** The requests of browsers: their heads are what parsing and logs cost. */
const BROWSER_CELL: RequestCell = {
  kind: 'requests',
  name: 'browser',
  sizeBytes: 100,
  connections: 32,
  fields: BROWSER_FIELDS,
}

/** Below saturation, latency is that of the path and not of a queue. */
function pacedCell(rate: number): RequestCell {
  return { kind: 'requests', name: `${rate}/s`, sizeBytes: 100, connections: 64, fields: [], rate }
}

function streamCell(direction: 'down' | 'up'): StreamCell {
  return { kind: 'stream', name: direction, direction }
}

export function cellTitle(cell: Cell): string {
  if (cell.kind === 'stream') return `1 GiB in one stream, ${cell.direction}`
  if (cell === BROWSER_CELL) return 'GET 100B with the head of a browser, 32 connections'
  if (cell.rate !== undefined) return `GET 100B, ${cell.rate} per second`
  if (cell.tls === 'full' || cell.tls === 'resumed') return `GET 100B, ${cell.tls} TLS handshake`
  const [size] = cell.tls === 'kept' ? ['100B with TLS'] : cell.name.split('@')
  return `GET ${size}, ${cell.connections} connection${cell.connections === 1 ? '' : 's'}`
}
