import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { onTestFinished } from 'vitest'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'

/** Returns the reason to skip tests that need Prometheus, or undefined if it is installed. */
export function whyNoPrometheus(): string | undefined {
  try {
    for (const program of ['prometheus', 'promtool']) {
      execFileSync(program, ['--version'], { stdio: 'ignore' })
    }
    return undefined
  } catch {
    return 'Prometheus is not installed (apt-get install prometheus)'
  }
}

export interface PrometheusOptions {
  /** The targets that it scrapes every second, by job name. */
  readonly jobs: Readonly<Record<string, readonly HostPort[]>>
  /** Further entries of `scrape_configs`. */
  readonly scrapeConfigs?: readonly object[]
  readonly ruleFiles: readonly string[]
}

/** A Prometheus server. Stopped after the test. */
export class Prometheus {
  private readonly url: string

  private constructor(port: number) {
    this.url = `http://127.0.0.1:${port}`
  }

  static async start(options: PrometheusOptions): Promise<Prometheus> {
    const { jobs, scrapeConfigs = [], ruleFiles } = options
    const folder = mkdtempSync(join(tmpdir(), 'piko-prometheus-'))
    const config = join(folder, 'prometheus.yml')
    const scrapes = Object.entries(jobs).map(([name, targets]) => ({
      job_name: name,
      static_configs: [{ targets: targets.map(formatHostPort) }],
    }))
    const everySecond = { scrape_interval: '1s', evaluation_interval: '1s' }
    const files = ruleFiles.map((path) => resolve(path))
    const all = [...scrapes, ...scrapeConfigs]
    const settings = { global: everySecond, rule_files: files, scrape_configs: all }
    writeFileSync(config, JSON.stringify(settings))
    const { port } = await freePorts('port')
    const program = spawn(
      'prometheus',
      [
        `--config.file=${config}`,
        `--storage.tsdb.path=${join(folder, 'data')}`,
        `--web.listen-address=127.0.0.1:${port}`,
      ],
      { stdio: ['ignore', 'ignore', 'pipe'] },
    )
    const ended = once(program, 'close')
    onTestFinished(async () => {
      program.kill('SIGKILL')
      await ended
      rmSync(folder, { recursive: true })
    })
    const lines: string[] = []
    for await (const line of createInterface({ input: program.stderr })) {
      if (line.includes('ready to receive web requests')) {
        program.stderr.resume()
        return new Prometheus(port)
      }
      lines.push(line)
    }
    throw new Error(`Prometheus ended: ${lines.slice(-5).join('\n')}`)
  }

  /** How many series a query returns now. */
  async count(query: string): Promise<number> {
    return (await this.labels(query)).length
  }

  /** The labels of each series that a query returns now. */
  async labels(query: string): Promise<Record<string, string>[]> {
    const response = await fetch(`${this.url}/api/v1/query`, {
      method: 'POST',
      body: new URLSearchParams({ query }),
    })
    const { data, error } = (await response.json()) as {
      data?: { result: readonly { metric: Record<string, string> }[] }
      error?: string
    }
    if (data === undefined) throw new Error(`${query}: ${error}`)
    return data.result.map(({ metric }) => metric)
  }
}
