import { TlsSetup } from '#test/support/tls/tls-setup.ts'
import { AllocationMeter } from './allocation-meter.ts'
import { waitForHttpOk } from './readiness.ts'
import { hasTls, PRODUCTION_CELL } from './cells.ts'
import type { Cell } from './cells.ts'
import { ContenderStarter } from './contender.ts'
import type { Contender } from './contender.ts'
import { CORE } from './cores.ts'
import { freePorts } from './free-ports.ts'
import { startOrigin } from './nginx.ts'
import type { BenchOptions, ContenderName } from './options.ts'
import type { ProcessGroup } from './process-group.ts'
import type { Progress } from './progress.ts'
import { requestLoad, takeSample } from './sample.ts'
import type { CellResult, Sample, Series, WarmUp } from './sample.ts'
import { startSink } from './stream-load.ts'
import { syscallsPerRequest } from './syscalls.ts'
import { warmUp } from './warm-up.ts'

/**
 * Runs all workloads (cells). Within a workload, the setups under test (A to D) are interleaved.
 * The speed of a shared machine can change by a factor of two within minutes, so only adjacent
 * measurements are comparable.
 *
 *     cell 1:  start   warm-up A B C D   A B C D   A B C D   syscalls, allocation A B C D   stop
 *     cell 2:  …
 */
export class Rounds {
  private readonly group: ProcessGroup
  private readonly options: BenchOptions
  private readonly names: readonly ContenderName[]
  private readonly progress: Progress
  private readonly meter: AllocationMeter

  constructor(
    group: ProcessGroup,
    options: BenchOptions,
    { names, progress }: { names: readonly ContenderName[]; progress: Progress },
  ) {
    this.group = group
    this.options = options
    this.names = names
    this.progress = progress
    this.meter = new AllocationMeter(group.directory)
  }

  /** Returns the number of progress steps that `run` will report. */
  static steps(options: BenchOptions, names: readonly ContenderName[]): number {
    const series = options.cells.flatMap((cell) =>
      names.filter((name) => isApplicable(options, name, cell)),
    )
    return series.length * (1 + options.rounds)
  }

  async run(countSyscalls: boolean): Promise<CellResult[]> {
    const results: CellResult[] = []
    const tls = this.options.cells.some(hasTls)
      ? new TlsSetup('TLS', this.group.directory)
      : undefined
    for (const [index, cell] of this.options.cells.entries()) {
      const contenders = await this.start(cell, `cell${index + 1}-`, hasTls(cell) ? tls : undefined)
      results.push(await this.cell(cell, contenders, countSyscalls))
      await this.group.stop()
    }
    return results
  }

  /** Starts an origin and fresh proxies, so that no workload depends on the previous ones. */
  private async start(cell: Cell, prefix: string, tls: TlsSetup | undefined): Promise<Contender[]> {
    const { group, options, meter } = this
    const { port } = await freePorts('port')
    const isUpload = cell.kind === 'stream' && cell.direction === 'up'
    const origin = isUpload ? startSink(group, port) : startOrigin(group, CORE.load, port)
    await waitForHttpOk({ name: origin.name, port, header: undefined, processes: [origin] })
    const starter = new ContenderStarter(group, options, { originPort: port, prefix, tls, meter })
    const contenders: Contender[] = []
    for (const name of this.names) {
      if (!isApplicable(options, name, cell)) continue
      const isProduction = cell === PRODUCTION_CELL
      contenders.push(await (isProduction ? starter.startProduction(name) : starter.start(name)))
    }
    return contenders
  }

  private async cell(
    cell: Cell,
    contenders: readonly Contender[],
    countSyscalls: boolean,
  ): Promise<CellResult> {
    const warmUps = await this.warmUpAll(cell, contenders)
    const rounds: Sample[][] = []
    for (let round = 1; round <= this.options.rounds; round += 1) {
      rounds.push(await this.round(cell, contenders, round))
    }
    const series: Series[] = []
    for (const [index, contender] of contenders.entries()) {
      series.push({
        contender: contender.name,
        warmUp: warmUps[index] as WarmUp,
        samples: rounds.map((samples) => samples[index] as Sample),
        ...(await this.count(cell, contender, countSyscalls)),
      })
    }
    return { cell, series }
  }

  private async warmUpAll(cell: Cell, contenders: readonly Contender[]): Promise<WarmUp[]> {
    const { together, warmUpSeconds } = this.options
    const warmUps: WarmUp[] = []
    for (const batch of together ? [contenders] : contenders.map((contender) => [contender])) {
      for (const { name } of batch) this.progress.step(`${cell.name} warm-up ${name}`)
      warmUps.push(...(await warmUp(batch, cell, warmUpSeconds)))
    }
    return warmUps
  }

  /** Counts syscalls and allocated bytes in separate runs, because counting adds overhead. */
  private async count(
    cell: Cell,
    contender: Contender,
    countSyscalls: boolean,
  ): Promise<Pick<Series, 'syscalls' | 'allocatedBytes'>> {
    if (cell.kind === 'stream' || contender.name === 'direct') {
      return { syscalls: undefined, allocatedBytes: undefined }
    }
    const load = async () => requestLoad(contender, cell, this.options.seconds)
    return {
      syscalls: countSyscalls ? await syscallsPerRequest(contender, cell) : undefined,
      allocatedBytes: await this.meter.bytesPerRequest(contender.pids, load),
    }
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

/**
 * Returns whether a setup runs the given workload. By default, `relayed` and `http2` run only two
 * workloads, to keep the benchmark short.
 */
function isApplicable(options: BenchOptions, name: ContenderName, cell: Cell): boolean {
  if (cell === PRODUCTION_CELL) return ['piko', 'previous', 'deployed'].includes(name)
  if (hasTls(cell) && ['direct', 'http2', 'peer'].includes(name)) return false
  if (name === 'http2' && (cell.kind === 'stream' || cell.rate !== undefined)) return false
  if (name !== 'relayed' && name !== 'http2') return true
  return options.contenders !== undefined || ['100B@32', 'browser'].includes(cell.name)
}
