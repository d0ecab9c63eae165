import { TlsSetup } from '../test/support/tls-setup.ts'
import { waitForHttpOk } from './readiness.ts'
import { hasTls } from './cells.ts'
import type { Cell } from './cells.ts'
import { ContenderStarter } from './contender.ts'
import type { Contender, StarterOptions } from './contender.ts'
import { CORE } from './cores.ts'
import { freePorts } from './free-ports.ts'
import { startOrigin } from './nginx.ts'
import type { BenchOptions, ContenderName } from './options.ts'
import type { ProcessGroup } from './process-group.ts'
import type { Progress } from './progress.ts'
import { requestLoad, takeSample } from './sample.ts'
import type { CellResult, Sample, Series } from './sample.ts'
import { startSink } from './stream-load.ts'
import { syscallsPerRequest } from './syscalls.ts'

const WARM_UP_SECONDS = 1

/**
 * The number of requests needed to fully warm up the JIT compiler. This is a count because the time
 * needed depends on machine load.
 */
const JIT_WARM_UP_REQUESTS = 20_000
const JIT_WARM_UP_SECONDS_MAX = 8

/**
 * Runs all workloads (cells). Within a workload, the setups under test (A to D) are interleaved.
 * The speed of a shared machine can change by a factor of two within minutes, so only adjacent
 * measurements are comparable.
 *
 *     once:    A B C D (JIT warm-up)
 *     cell 1:  warm-up A B C D   A B C D   A B C D   A B C D   syscalls A B C D
 *     cell 2:  …
 */
export class Rounds {
  private readonly group: ProcessGroup
  private readonly options: BenchOptions
  private readonly names: readonly ContenderName[]
  private readonly progress: Progress

  constructor(
    group: ProcessGroup,
    options: BenchOptions,
    { names, progress }: { names: readonly ContenderName[]; progress: Progress },
  ) {
    this.group = group
    this.options = options
    this.names = names
    this.progress = progress
  }

  /** Returns the number of progress steps that `run` will report. */
  static steps(options: BenchOptions, names: readonly ContenderName[]): number {
    const series = options.cells.flatMap((cell) =>
      names.filter((name) => isApplicable(options, name, cell)),
    )
    return series.length * options.rounds
  }

  async run(countSyscalls: boolean): Promise<CellResult[]> {
    const isUpload = (cell: Cell): boolean => cell.kind === 'stream' && cell.direction === 'up'
    const downloads = this.options.cells.filter((cell) => !isUpload(cell) && !hasTls(cell))
    const uploads = this.options.cells.filter(isUpload)
    return [
      ...(await this.runPhase('origin', downloads, countSyscalls)),
      ...(await this.runPhase('tls', this.options.cells.filter(hasTls), countSyscalls)),
      ...(await this.runPhase('sink', uploads, false)),
    ]
  }

  /**
   * Starts one kind of origin and a fresh set of proxies for it, runs `cells` against them, and
   * stops them.
   */
  private async runPhase(
    origin: 'origin' | 'tls' | 'sink',
    cells: readonly Cell[],
    countSyscalls: boolean,
  ): Promise<CellResult[]> {
    if (cells.length === 0) return []
    const { port } = await freePorts('port')
    const running =
      origin === 'sink' ? startSink(this.group, port) : startOrigin(this.group, CORE.load, port)
    await waitForHttpOk({ name: origin, port, header: undefined, processes: [running] })
    const names = this.names.filter((name) =>
      cells.some((cell) => isApplicable(this.options, name, cell)),
    )
    const tls = origin === 'tls' ? new TlsSetup('TLS', this.group.directory) : undefined
    const contenders = await this.startAll(names, { originPort: port, prefix: `${origin}-`, tls })
    const hasRequestCells = cells.some(({ kind }) => kind === 'requests')
    if (hasRequestCells) for (const contender of contenders) await warmUpJit(contender)
    const results: CellResult[] = []
    for (const cell of cells) {
      const cellContenders = contenders.filter(({ name }) => isApplicable(this.options, name, cell))
      results.push(await this.cell(cell, cellContenders, countSyscalls))
    }
    await this.group.stop()
    return results
  }

  private async startAll(
    names: readonly ContenderName[],
    options: StarterOptions,
  ): Promise<Contender[]> {
    const starter = new ContenderStarter(this.group, this.options, options)
    const contenders: Contender[] = []
    for (const name of names) contenders.push(await starter.start(name))
    return contenders
  }

  private async cell(
    cell: Cell,
    contenders: readonly Contender[],
    countSyscalls: boolean,
  ): Promise<CellResult> {
    const series = contenders.map((contender): Series => {
      return { contender: contender.name, samples: [], syscalls: undefined }
    })
    if (cell.kind === 'requests') {
      for (const contender of contenders) await requestLoad(contender, cell, WARM_UP_SECONDS)
    }
    for (let round = 1; round <= this.options.rounds; round += 1) {
      const samples = await this.round(cell, contenders, round)
      for (const [index, sample] of samples.entries()) series[index]?.samples.push(sample)
    }
    if (countSyscalls && cell.kind === 'requests') {
      for (const [index, contender] of contenders.entries()) {
        const contenderSeries = series[index]
        if (contender.pids.length === 0 || contenderSeries === undefined) continue
        contenderSeries.syscalls = await syscallsPerRequest(contender, cell)
      }
    }
    return { cell, series }
  }

  /** Takes one sample from each setup under test. */
  private async round(
    cell: Cell,
    contenders: readonly Contender[],
    round: number,
  ): Promise<Sample[]> {
    const sampleContender = async (contender: Contender): Promise<Sample> => {
      this.progress.step(`${cell.name} round ${round} ${contender.name}`)
      return takeSample(contender, cell, this.options.seconds)
    }
    if (this.options.together) return Promise.all(contenders.map(sampleContender))
    const samples: Sample[] = []
    for (const contender of contenders) samples.push(await sampleContender(contender))
    return samples
  }
}

/** Sends small requests to warm up the JIT compiler of the setup under test. */
async function warmUpJit(contender: Contender): Promise<void> {
  const cell = { kind: 'requests', name: '', sizeBytes: 100, connections: 32, fields: [] } as const
  let requestCount = 0
  for (
    let second = 0;
    second < JIT_WARM_UP_SECONDS_MAX && requestCount < JIT_WARM_UP_REQUESTS;
    second += 1
  ) {
    const { requests } = await requestLoad(contender, cell, 1)
    requestCount += requests
  }
}

/**
 * Returns whether a setup runs the given workload. By default, `relayed` and `http2` run only two
 * workloads, to keep the benchmark short.
 */
function isApplicable(options: BenchOptions, name: ContenderName, cell: Cell): boolean {
  if (hasTls(cell) && ['direct', 'http2', 'peer'].includes(name)) return false
  if (name === 'http2' && (cell.kind === 'stream' || cell.rate !== undefined)) return false
  if (name !== 'relayed' && name !== 'http2') return true
  return options.contenders !== undefined || ['100B@32', 'browser'].includes(cell.name)
}
