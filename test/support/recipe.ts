import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { onTestFinished } from 'vitest'
import { run } from '../../src/cli/run.ts'
import { startServer, type RunningServer } from './piko.ts'
import { BUNDLE, RunningProgram } from './running-program.ts'

const MAIN = resolve(BUNDLE)

/**
 * A page of the documentation whose files and commands a test uses. They work in a folder of their
 * own, which is removed after the test.
 */
export class Recipe {
  readonly folder = mkdtempSync(join(tmpdir(), 'piko-recipe-'))
  private readonly text: string
  /** What stands in the page, and what the test has in its place. */
  private readonly local: [page: string, test: string][] = [
    [': public.pem', `: ${join(this.folder, 'public.pem')}`],
    ['state_dir: state', `state_dir: ${join(this.folder, 'state')}`],
  ]

  constructor(page: string) {
    this.text = readFileSync(page, 'utf8').replaceAll(/ \\\n +/g, ' ')
    onTestFinished(() => rmSync(this.folder, { recursive: true }))
  }

  replace(page: string, test: string): void {
    this.local.push([page, test])
  }

  /** Starts a node with the file of the page; commands then lead to its ports. */
  async startNode(): Promise<RunningServer> {
    const [, yaml = ''] = /```yaml\n([^]*?)```/.exec(this.text) ?? []
    const node = await startServer([], this.here(yaml))
    this.replace('http://localhost:8001', urlOf(node, 'upstream'))
    return node
  }

  /** Starts the command of the page that begins so, in a process of its own. */
  begin(start: string): RunningProgram {
    return new RunningProgram([MAIN, ...this.argumentsOf(start)])
  }

  /** Runs a command to its end; its output goes to the file that the page names. */
  async run(start: string): Promise<void> {
    let [stdout, stderr] = ['', '']
    const code = await run(this.argumentsOf(start), {
      env: {},
      print: (text) => void (stdout += text),
      warn: (text) => void (stderr += text),
    })
    assert.equal(code, 0, `${start}: ${stderr}`)
    const [, file] = / > (\S+)/.exec(this.lineOf(start)) ?? []
    if (file !== undefined) this.write(file, stdout)
  }

  write(file: string, text: string): void {
    writeFileSync(join(this.folder, file), text)
  }

  private argumentsOf(start: string): string[] {
    const [, ...words] = this.here(this.lineOf(start).replace(/ [>&].*/, '')).split(/ +/)
    return words.map((word) =>
      /^[\w-]+\.(?:pem|token)$/.test(word) ? join(this.folder, word) : word,
    )
  }

  private lineOf(start: string): string {
    const line = this.text.split('\n').find((text) => text.startsWith(start))
    if (line === undefined) throw new Error(`the page has no command ${start}`)
    return line
  }

  private here(text: string): string {
    return this.local.reduce((result, [page, test]) => result.replaceAll(page, test), text)
  }
}

export function urlOf({ addresses }: RunningServer, port: 'proxy' | 'upstream' | 'admin'): string {
  return `http://127.0.0.1:${addresses[port].port}`
}
