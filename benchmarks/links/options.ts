import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { Build } from '#test/releases/build.ts'
import { BenchError } from '../bench-error.ts'
import { parseCount } from '../options.ts'
import { ROWS } from './rows.ts'
import type { Row } from './rows.ts'
import type { Contender } from './trial.ts'

export interface LinksOptions {
  readonly rows: readonly Row[]
  readonly contenders: ReadonlyMap<string, Contender>
  /** The maximum combined bandwidth of concurrent trials, in Mbit/s. */
  readonly mbitMax: number
}

type ProgramPaths = Readonly<Record<string, string | undefined>>

/** The commit of release 0.3.0, the baseline for the performance targets. */
const PREVIOUS_COMMIT = '401050ec765672ad361c8d96c7360f1e2aae6bcb'

export const USAGE = `Measures tunnels over slow, far, shared, lossy and interrupted links.

  npm run bench:links -- [flags]

  --rows <list>        groups, or rows of them (all)
${['basics', 'rates', 'outages'].map(describeGroup).join('\n')}
                       A row of rates may end in -download or -upload.
  --contenders <list>  direct, piko, previous, frp, deployed, or <node>+<agent> as in piko+previous
  --runs <n>           trials of each contender in each row (1; noisy rows 3 to 9; an outage 10)
  --seconds <n>        length of each trial, or of the watch after an interruption (8 to 120)
  --mbit <n>           trials run side by side up to this sum of their Mbit/s (200)
  --piko <path>        the built program (build/piko.cjs)
  --previous <path>    the built program of an earlier release (0.3.0, built from its commit)
  --frp <folder>       the folder of frps and frpc
  --deployed <path>    the executable of the Go Piko
`

/**
 * Parses the command line and builds the previous release if needed. Returns undefined for --help.
 * Throws a BenchError for invalid options.
 */
export async function readOptions(argv: string[]): Promise<LinksOptions | undefined> {
  const flags = readFlags(argv)
  if (flags.help === true) return undefined
  const overrides = {
    ...(flags.seconds !== undefined && { seconds: parseCount('seconds', flags.seconds) }),
    ...(flags.runs !== undefined && { runs: parseCount('runs', flags.runs) }),
  }
  const applyOverrides = (row: Row): Row => ({ ...row, ...overrides })
  const rows = [...new Set(flags.rows?.split(',').flatMap(findRows) ?? ROWS)].map(applyOverrides)
  const mbitMax = parseCount('mbit', flags.mbit)
  const peers = (['frp', 'deployed'] as const).filter((name) => flags[name] !== undefined)
  const names = flags.contenders?.split(',') ?? ['direct', 'piko', 'previous', ...peers]
  const needsPrevious = names.some((name) => name.includes('previous'))
  const previous = flags.previous ?? (needsPrevious ? await buildPrevious() : undefined)
  const paths = { piko: flags.piko, previous, deployed: flags.deployed }
  const contenders = names.map(
    (name) => [name, name === 'frp' ? findFrp(flags.frp) : parseContender(name, paths)] as const,
  )
  return { rows, contenders: new Map(contenders), mbitMax }
}

function readFlags(args: string[]) {
  const text = { type: 'string' } as const
  const options = {
    rows: text,
    contenders: text,
    runs: text,
    seconds: text,
    mbit: { type: 'string', default: '200' },
    frp: text,
    previous: text,
    deployed: text,
    piko: { type: 'string', default: 'build/piko.cjs' },
    help: { type: 'boolean', short: 'h' },
  } as const
  try {
    return parseArgs({ args, options }).values
  } catch (cause) {
    throw new BenchError(`${(cause as Error).message}\n\n${USAGE}`, { cause })
  }
}

function describeGroup(group: string): string {
  const names = findRows(group).map(({ name }) => name.replace(/-(down|up)load$/, ''))
  const lines = `${group}: ${[...new Set(names)].join(', ')}`.match(/\S.{0,70}(?= |$)/g) ?? []
  return lines.map((line, index) => `${' '.repeat(index === 0 ? 23 : 25)}${line}`).join('\n')
}

function findRows(name: string): Row[] {
  const rows = ROWS.filter((row) => row.name === name || row.groups.includes(name))
  if (rows.length === 0) throw new BenchError(`no row is called ${name}\n\n${USAGE}`)
  return rows
}

function parseContender(name: string, paths: ProgramPaths): Contender {
  if (name === 'direct') return { kind: 'direct' }
  const [node = '', agent = node] = name.split('+')
  return { kind: 'piko', node: buildCommand(node, paths), agent: buildCommand(agent, paths) }
}

function findFrp(directory: string | undefined): Contender {
  if (directory === undefined) throw new BenchError('the contender frp needs --frp <folder>')
  return {
    kind: 'frp',
    frps: resolveExistingPath(join(directory, 'frps')),
    frpc: resolveExistingPath(join(directory, 'frpc')),
  }
}

function buildCommand(name: string, paths: ProgramPaths): string[] {
  if (!Object.hasOwn(paths, name)) throw new BenchError(`no contender is called ${name}`)
  const path = paths[name]
  if (path === undefined) throw new BenchError(`the contender ${name} needs --${name} <path>`)
  return name === 'deployed'
    ? [resolveExistingPath(path)]
    : [process.execPath, resolveExistingPath(path)]
}

function resolveExistingPath(path: string): string {
  if (!existsSync(path)) throw new BenchError(`${path} does not exist`)
  return resolve(path)
}

async function buildPrevious(): Promise<string> {
  const build = await Build.of(PREVIOUS_COMMIT).catch((cause: unknown) => {
    throw new BenchError('cannot build 0.3.0 from its commit: give --previous <path>', { cause })
  })
  process.once('exit', () => build.remove())
  return build.program
}
