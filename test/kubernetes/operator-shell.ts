import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { vi } from 'vitest'
import { parse, stringify } from 'yaml'
import { type Step, stepsOf } from '../guides/page-steps.ts'
import { WAIT_TIMEOUT_MS } from '../support/runner/eventually.ts'

const GUIDES = ['docs/deploy/kubernetes.md', 'docs/manage/kubernetes.md']

/** Only ends commands that hang, such as the wait for a pod that never becomes ready. */
const COMMAND_MS = 300_000

type Values = Record<string, unknown>

/** An operator's folder with `piko`, `kubectl` and `helm`. Commands keep what they export. */
export class OperatorShell {
  readonly folder = mkdtempSync(join(tmpdir(), 'piko-operator-'))
  /** What the test adds to the guide's files of values, by their names. */
  readonly values: Record<string, Values[]> = {}
  /** Text to replace in the guide's commands. */
  readonly replacements: [string, string][] = []
  private clone = '.'
  private readonly prepare: (namespace: string) => Promise<void>

  /** `prepare` is called for each namespace that the guide creates. */
  constructor(prepare: (namespace: string) => Promise<void>) {
    this.prepare = prepare
    this.save('exports', '')
    this.useClone('.')
  }

  /** Selects the clone whose guides and charts are used. */
  useClone(clone: string): void {
    this.clone = clone
    rmSync(join(this.folder, 'deploy'), { force: true })
    symlinkSync(resolve(clone, 'deploy'), join(this.folder, 'deploy'))
  }

  save(name: string, text: string): void {
    writeFileSync(join(this.folder, name), text)
  }

  /** Saves a file of Helm values, with the test's additions. */
  saveValues(name: string, values: Values = {}): void {
    this.save(name, stringify([values, ...(this.values[name] ?? [])].reduce(merged)))
  }

  /** Resolves with the output, and rejects if the command fails. */
  async run(command: string): Promise<string> {
    const line = command.replace(/ &$/, ' >>background.log 2>&1 & echo $! >>background.pids')
    const script = `set -eo pipefail; . ./exports\n${line}\nexport -p >exports`
    const env = {
      ...process.env,
      PATH: `${resolve('bin')}:${process.env['PATH']}`,
      XDG_CONFIG_HOME: join(this.folder, 'config'),
    }
    const options = { cwd: this.folder, env, timeout: COMMAND_MS, maxBuffer: 2 ** 26 }
    return (await promisify(execFile)('bash', ['-c', script], options)).stdout.trim()
  }

  /** The objects that `kubectl get` finds. */
  async get(what: string) {
    return JSON.parse(await this.run(`kubectl get ${what} --output json`)).items
  }

  async apply(...objects: object[]): Promise<void> {
    this.save('objects.json', JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects }))
    await this.run('kubectl apply --filename objects.json')
  }

  /** Returns the text under a second-level heading of the Kubernetes guides. */
  readSection(heading: string): string {
    const sections = GUIDES.flatMap((path) =>
      readFileSync(join(this.clone, path), 'utf8').split(/^## /m),
    )
    const section = sections.find((text) => text.startsWith(`${heading}\n`))
    if (section === undefined) throw new Error(`the Kubernetes guides have no section "${heading}"`)
    return section.slice(heading.length)
  }

  /** Does what the guide says below a heading. */
  async follow(heading: string): Promise<void> {
    for (const step of stepsOf(this.readSection(heading))) await this.perform(step)
  }

  async perform(step: Step): Promise<void> {
    if (step.kind === 'save') return this.saveValues(step.name, parse(step.text))
    const command = this.replacements.reduce((text, pair) => text.replace(...pair), step.command)
    // A reader is slower than the forward that they have just started.
    if (command.startsWith('piko login '))
      await vi.waitFor(() => this.run(command), { timeout: WAIT_TIMEOUT_MS, interval: 1_000 })
    else await this.run(command)
    const namespace = /(?<=^kubectl create namespace )\S+|\S+(?= --create-namespace)/.exec(command)
    if (namespace !== null) await this.prepare(namespace[0])
  }

  /** Ends the commands that run in the background, unless they have ended. */
  async endJobs(): Promise<void> {
    await this.run('kill $(cat background.pids) || true; rm -f background.pids')
  }
}

/** As Helm merges two files of values. */
function merged(first: unknown, second: unknown): unknown {
  if (!isMap(first) || !isMap(second)) return second
  const both = Object.entries(second).map(([key, value]) => [key, merged(first[key], value)])
  return { ...first, ...Object.fromEntries(both) }
}

function isMap(value: unknown): value is Values {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
