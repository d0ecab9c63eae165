import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { Build } from '../../test/releases/build.ts'
import { BenchError } from '../bench-error.ts'
import { parseCount } from '../options.ts'
import type { Trial } from './path.ts'
import { ROWS } from './rows.ts'
import type { Row } from './rows.ts'

export interface LinksOptions {
  readonly rows: readonly Row[]
  readonly contenders: ReadonlyMap<string, Trial['programs']>
}

/** Release 0.2.0, which the goals refer to. */
const PREVIOUS_COMMIT = '0fc9a1ba4f89456b169ab30588723c3de4d99ea6'

export const USAGE = `Measures tunnels over slow and far links, beside a direct connection.

  npm run bench:links -- [flags]

  --rows <list>        ${ROWS.map(({ name }) => name).join(', ')}
  --contenders <list>  direct, piko, previous, deployed, or <node>+<agent> as in piko+previous
  --seconds <n>        length of each trial (8; crowd and tbf 20; radio 120)
  --piko <path>        the built program (build/piko.cjs)
  --previous <path>    the built program of an earlier release (0.2.0, built from its commit)
  --deployed <path>    the executable of the Go Piko
`

/** Reads the command line, and builds what it needs. Undefined for --help. Throws a BenchError. */
export async function readOptions(argv: string[]): Promise<LinksOptions | undefined> {
  const flags = readFlags(argv)
  if (flags.help === true) return undefined
  const timed = (row: Row): Row =>
    flags.seconds === undefined ? row : { ...row, seconds: parseCount('seconds', flags.seconds) }
  const rows = (flags.rows?.split(',').map(rowOf) ?? ROWS).map(timed)
  const peers = flags.deployed === undefined ? [] : ['deployed']
  const names = flags.contenders?.split(',') ?? ['direct', 'piko', 'previous', ...peers]
  const needsPrevious = names.some((name) => name.includes('previous'))
  const previous = flags.previous ?? (needsPrevious ? await buildPrevious() : undefined)
  const paths = { piko: flags.piko, previous, deployed: flags.deployed }
  const contenders = names.map((name) => {
    const [node = '', agent = node] = name.split('+')
    if (name === 'direct') return [name, undefined] as const
    return [name, { node: commandOf(node, paths), agent: commandOf(agent, paths) }] as const
  })
  return { rows, contenders: new Map(contenders) }
}

function readFlags(args: string[]) {
  const text = { type: 'string' } as const
  const options = {
    rows: text,
    contenders: text,
    seconds: text,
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

function rowOf(name: string): Row {
  const row = ROWS.find((known) => known.name === name)
  if (row === undefined) throw new BenchError(`no row is called ${name}\n\n${USAGE}`)
  return row
}

function commandOf(name: string, paths: Readonly<Record<string, string | undefined>>): string[] {
  if (!Object.hasOwn(paths, name)) throw new BenchError(`no contender is called ${name}`)
  const path = paths[name]
  if (path === undefined) throw new BenchError(`the contender ${name} needs --${name} <path>`)
  if (!existsSync(path)) throw new BenchError(`${path} does not exist`)
  return name === 'deployed' ? [resolve(path)] : [process.execPath, resolve(path)]
}

async function buildPrevious(): Promise<string> {
  const build = await Build.of(PREVIOUS_COMMIT).catch((cause: unknown) => {
    throw new BenchError('cannot build 0.2.0 from its commit: give --previous <path>', { cause })
  })
  process.once('exit', () => build.remove())
  return build.program
}
