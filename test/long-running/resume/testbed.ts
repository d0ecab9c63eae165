import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { TwoSwitchNetwork, type Host } from '../../support/network/network-namespaces.ts'
import { PIKO } from '../cluster/process-cluster.ts'
import { Ticker } from '../ticker.ts'

/** Polls until `isDone` returns true. Throws after the timeout. */
export async function waitUntil(what: string, isDone: () => boolean, timeoutMs = 90_000) {
  const deadlineMs = performance.now() + timeoutMs
  const ticker = new Ticker()
  try {
    while (!isDone()) {
      if (performance.now() > deadlineMs) throw new Error(`timed out waiting for ${what}`)
      await ticker.after(20)
    }
  } finally {
    ticker.stop()
  }
}

/** A program in its own process group. */
export class Program {
  readonly child: ChildProcessWithoutNullStreams
  readonly lines: string[] = []
  onLine: ((line: string) => void) | undefined

  constructor([program, ...args]: readonly string[], log: (line: string) => void) {
    this.child = spawn(program, args, { detached: true, env: { PATH: process.env['PATH'] } })
    this.child.stdin.on('error', (error) => log(error.message))
    for (const input of [this.child.stdout, this.child.stderr])
      createInterface({ input }).on('line', (line) => {
        this.lines.push(line)
        this.onLine?.(line)
        log(line)
      })
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null
  }

  count(text: string): number {
    return this.lines.filter((line) => line.includes(text)).length
  }

  async waitForLine(text: string): Promise<this> {
    await waitUntil(text, () => this.count(text) > 0 || !this.isRunning)
    if (this.count(text) === 0) throw new Error(`exited early: ${this.lines.slice(-5).join('\n')}`)
    return this
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    if (this.child.kill(signal)) await once(this.child, 'exit')
  }
}

/** Six hosts on one switch, and their programs. Fixed ports are safe in these namespaces. */
export class Testbed {
  readonly network = new TwoSwitchNetwork(6, 0, 'hosts.test')
  readonly nodeHosts = this.network.hosts.slice(0, 3)
  readonly balancerHost = this.network.hosts[3]
  readonly agentHost = this.network.hosts[4]
  readonly clientHost = this.network.hosts[5]
  readonly directory = mkdtempSync(join(tmpdir(), 'piko-resume-'))
  private readonly programs: Program[] = []
  private readonly logFile: string | undefined
  private nextHostNumber = 100

  constructor(logFile: string | undefined) {
    this.logFile = logFile
    // PostgreSQL runs as another user.
    chmodSync(this.directory, 0o1777)
    process.once('exit', this.remove)
  }

  log(name: string, line: string): void {
    if (this.logFile) appendFileSync(this.logFile, `${new Date().toISOString()} ${name} ${line}\n`)
  }

  writeFile(name: string, text: string): string {
    const path = join(this.directory, name)
    writeFileSync(path, text)
    return path
  }

  run(name: string, host: Host, command: readonly string[]): Program {
    const prefix = [...this.network.runOn(host), 'env', `TMPDIR=${this.directory}`]
    const program = new Program([...prefix, ...command], (line) => this.log(name, line))
    this.programs.push(program)
    return program
  }

  runPiko(name: string, host: Host, args: readonly string[], config: object): Program {
    const file = this.writeFile(`${name}.json`, JSON.stringify(config))
    return this.run(name, host, [process.execPath, PIKO, ...args, `--config.path=${file}`])
  }

  changeAddress(host: Host): void {
    this.log('test', `new address for ${host.address}`)
    this.network.replaceAddress(host, `198.18.0.${this.nextHostNumber++}/24`)
  }

  readonly remove = (): void => {
    process.off('exit', this.remove)
    for (const { child, isRunning } of this.programs)
      if (isRunning && child.pid !== undefined) process.kill(-child.pid, 'SIGKILL')
    this.network.remove()
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 })
  }
}
