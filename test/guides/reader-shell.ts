import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { onTestFinished, vi } from 'vitest'
import { WAIT_TIMEOUT_MS } from '../support/runner/eventually.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { outputPattern, type Step } from './page-steps.ts'

/** Inside of this package, so that a page's programs find it and the packages that it has. */
const FOLDER = 'build/manual'

/** The network has no registry: installing succeeds for the packages that are there. */
const NPM = `#!/bin/sh
[ "$1" = install ] && shift || { echo "only npm install can be pasted"; exit 1; }
for name; do
  case $name in -*|*.tgz) continue;; esac
  name=$(echo "$name" | sed 's/\\(.\\)@.*/\\1/')
  [ -d "${resolve('node_modules')}/$name" ] || { echo "no $name"; exit 1; }
done
`

/** A reader is slower than the programs that they start; the test repeats a command instead. */
const AS_A_READER = {
  timeout: Number(process.env['PIKO_PATIENCE_MS'] ?? WAIT_TIMEOUT_MS),
  interval: 200,
}

export interface Outcome {
  readonly code: number
  readonly output: string
}

/**
 * One bash in an empty directory, with `piko` on its PATH. It has a loopback network of its own, so
 * pages can use the default ports, and all its processes end with the test.
 */
export class ReaderShell {
  private readonly root: string
  private readonly bash: ChildProcessWithoutNullStreams
  private readonly codes: AsyncIterator<string>
  private readonly jobs: { readonly command: string; readonly log: string }[] = []

  constructor() {
    mkdirSync(FOLDER, { recursive: true })
    this.root = mkdtempSync(resolve(FOLDER, 'page-'))
    const [bin, work] = [join(this.root, 'bin'), join(this.root, 'work')]
    for (const folder of [bin, work]) mkdirSync(folder)
    symlinkSync(resolve(BUNDLE), join(bin, 'piko'))
    writeFileSync(join(bin, 'npm'), NPM, { mode: 0o755 })
    const env = {
      PATH: `${bin}:${process.env['PATH']}`,
      HOME: this.root,
      XDG_CONFIG_HOME: '',
      PYTHONUNBUFFERED: '1',
    }
    const apart = ['--net', '--pid', '--fork', '--kill-child', '--mount-proc']
    this.bash = spawn('unshare', [...apart, 'bash'], { cwd: work, env })
    this.codes = createInterface({ input: this.bash.stdout })[Symbol.asyncIterator]()
    this.bash.stderr.resume()
    this.bash.stdin.write('ip link set lo up; set -o pipefail\n')
    const ended = once(this.bash, 'close')
    onTestFinished(async () => {
      this.bash.kill('SIGKILL')
      await ended
      rmSync(this.root, { recursive: true, force: true })
    })
  }

  save(name: string, text: string): void {
    const path = join(this.root, 'work', name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }

  async run(command: string): Promise<Outcome> {
    const log = join(this.root, 'output')
    this.bash.stdin.write(`{ ${command}\n} >${log} 2>&1 </dev/null; echo $?\n`)
    const { value } = (await this.codes.next()) as { value?: string }
    return { code: Number(value), output: readFileSync(log, 'utf8').replaceAll('\r', '') }
  }

  /** Does a step of a page. Rejects if its command fails, or prints something else. */
  async paste(step: Step): Promise<void> {
    if (step.kind === 'save') return this.save(step.name, step.text)
    const { command, shown = '' } = step
    const inBackground = /^([^]*) &(?: +#.*)?$/.exec(command)?.[1]
    const printed = inBackground === undefined ? undefined : await this.begin(inBackground)
    // The next command would fail, or wait before its next dial, while this program starts.
    if (printed && command.startsWith('piko ')) await vi.waitUntil(printed, AS_A_READER)
    return vi.waitFor(async () => {
      const { code, output } = printed ? { code: 0, output: printed() } : await this.run(command)
      if (shown === '' ? code === 0 : outputPattern(shown).test(output)) return
      const wanted = shown === '' ? 'exit code 0' : shown
      const got = `got, with exit code ${code}:\n${output}\n${this.jobLogs()}`
      throw new Error(`$ ${command}\nexpected:\n${wanted}\n${got}`)
    }, AS_A_READER)
  }

  /** Repeats a command until it succeeds and prints `wanted`. Resolves with its output. */
  async until(command: string, wanted = ''): Promise<string> {
    const asAReader = { timeout: WAIT_TIMEOUT_MS, interval: 500 }
    return vi.waitFor(async () => {
      const { code, output } = await this.run(command)
      if (code === 0 && output.includes(wanted)) return output
      throw new Error(`$ ${command}\nexit code ${code}:\n${output}\n${this.jobLogs()}`)
    }, asAReader)
  }

  /** Starts a command without its `&`. The result reads what it has printed so far. */
  async begin(command: string): Promise<() => string> {
    const log = join(this.root, `job-${this.jobs.length}`)
    this.jobs.push({ command, log })
    writeFileSync(log, '')
    await this.run(`${command} >>${log} 2>&1 &`)
    return () => readFileSync(log, 'utf8')
  }

  /** For a failure: the last lines of each program in the background. */
  jobLogs(): string {
    return this.jobs
      .map(({ command, log }) => `${command} &\n${readFileSync(log, 'utf8').slice(-1_500)}`)
      .join('\n')
  }
}
