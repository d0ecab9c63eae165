import { execFileSync, spawn } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync } from 'node:fs'
import { realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { plant, type Fault } from './fault.ts'

export type Verdict =
  /** A test failed: its file and name. */
  | { readonly kind: 'caught'; readonly by: string }
  | { readonly kind: 'survived' }
  /** No test ran to its end, so the fault was not judged. */
  | { readonly kind: 'broken'; readonly reason: string }

/** The parts of vitest's JSON report that are used here. */
interface TestReport {
  readonly testResults: readonly {
    readonly name: string
    readonly status: string
    readonly message: string
    readonly assertionResults: readonly { readonly fullName: string; readonly status: string }[]
  }[]
}

/** The vitest projects with tests of faults. */
const PROJECTS = ['unit', 'sim', 'system', 'stress', 'infrastructure'].flatMap((name) => [
  '--project',
  name,
])

/** A copy of the working tree in a temporary folder, so that faults never change the original. */
export class Workspace {
  private readonly root = realpathSync(mkdtempSync(join(tmpdir(), 'piko-mutants-')))
  private readonly timeoutMs: number
  /** Ends the current test run and its workers. */
  private kill = (): void => {}

  constructor(timeoutMs: number) {
    this.timeoutMs = timeoutMs
    const listing = ['ls-files', '--cached', '--others', '--exclude-standard']
    for (const path of execFileSync('git', listing, { encoding: 'utf8' }).split('\n')) {
      if (path === '' || !existsSync(path)) continue
      mkdirSync(dirname(join(this.root, path)), { recursive: true })
      copyFileSync(path, join(this.root, path))
    }
    // System tests also start built programs, which have no fault.
    for (const folder of ['node_modules', 'dist', 'build']) {
      symlinkSync(resolve(folder), join(this.root, folder))
    }
  }

  /** Runs the tests of the fault while it is planted. */
  async judge(fault: Fault): Promise<Verdict> {
    const path = join(this.root, fault.file)
    const source = readFileSync(path, 'utf8')
    writeFileSync(path, plant(source, fault))
    try {
      return await this.run(fault.tests)
    } finally {
      writeFileSync(path, source)
    }
  }

  /** Runs tests without a fault. */
  async run(tests: readonly string[]): Promise<Verdict> {
    const reportPath = join(this.root, 'mutants-report.json')
    rmSync(reportPath, { force: true })
    const output = await this.vitest([
      ...tests,
      '--bail=1',
      '--reporter=json',
      `--outputFile=${reportPath}`,
    ])
    if (output === undefined) return { kind: 'broken', reason: `ran over ${this.timeoutMs} ms` }
    if (!existsSync(reportPath)) return { kind: 'broken', reason: output }
    return verdictOf(JSON.parse(readFileSync(reportPath, 'utf8')) as TestReport, this.root)
  }

  /** Removes the copy, also during a run. */
  remove(): void {
    this.kill()
    rmSync(this.root, { recursive: true, force: true })
  }

  /** The output of vitest; undefined after a timeout, when it was killed with its workers. */
  private async vitest(args: readonly string[]): Promise<string | undefined> {
    const program = join('node_modules', 'vitest', 'vitest.mjs')
    const child = spawn(process.execPath, [program, 'run', ...PROJECTS, ...args], {
      cwd: this.root,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.kill = () => {
      const isOver = child.exitCode !== null || child.signalCode !== null
      if (!isOver && child.pid !== undefined) process.kill(-child.pid, 'SIGKILL')
    }
    AbortSignal.timeout(this.timeoutMs).addEventListener('abort', this.kill)
    let output = ''
    const collect = (chunk: Buffer): void => {
      output = (output + chunk.toString()).slice(-2_000)
    }
    child.stdout.on('data', collect)
    child.stderr.on('data', collect)
    const killedBy = await new Promise<string | null>((done, failed) => {
      child.once('error', failed)
      child.once('close', (_code, exitSignal) => done(exitSignal))
    })
    this.kill = () => {}
    return killedBy === 'SIGKILL' ? undefined : output
  }
}

function verdictOf({ testResults }: TestReport, root: string): Verdict {
  for (const { name, assertionResults } of testResults) {
    const failed = assertionResults.find(({ status }) => status === 'failed')
    if (failed === undefined) continue
    return { kind: 'caught', by: `${name.slice(root.length + 1)} › ${failed.fullName}` }
  }
  if (testResults.length === 0) return { kind: 'broken', reason: 'no test file ran' }
  const unloaded = testResults.find(({ status }) => status === 'failed')
  return unloaded === undefined
    ? { kind: 'survived' }
    : { kind: 'broken', reason: unloaded.message }
}
