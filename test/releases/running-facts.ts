import { spawn } from 'node:child_process'
import { on, once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, get } from 'node:http'
import type { IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import type { run } from '#cli/run.ts'
import type { Build } from './build.ts'
import { apiFacts, schemaFacts, valueFacts } from './json-facts.ts'
import type { OpenApi, Schema } from './json-facts.ts'

const ANY_PORT = '127.0.0.1:0'
const KEY = 'a key of thirty-two bytes or more'

/** What appears only when a timer has run. The API and the documented metrics have these, too. */
const AFTER_A_PING = /^(json .*\.rtt_ms |metric .*_rtt_seconds\{)/

/** The data of a `problem.raised` event, which this node emits only on an overloaded machine. */
const UNDER_LOAD = /^json event list .*\.data\.(code|remedy|since|subject|text) /

const ADMIN_PATHS = [
  '/health',
  '/ready',
  '/metrics',
  '/status/node',
  '/status/node/n1',
  '/status/cluster/nodes',
  '/status/cluster/nodes/local',
  '/status/cluster/nodes/n1?forward=n1',
  '/status/gossip/nodes',
  '/status/gossip/nodes/n1',
  '/status/upstream/endpoints',
  '/status/upstream/endpoints?verbose',
]

/** In an order in which each list has an item. The endpoint `web` has a request captured. */
const ADMIN_COMMANDS = [
  'status cluster nodes',
  'status cluster node local',
  'status gossip nodes',
  'status gossip node n1',
  'status upstream endpoints',
  'status upstream endpoints --verbose',
  'status proxy endpoints',
  'status proxy endpoints --verbose',
  'problem list',
  'endpoint list',
  'endpoint public',
  'tunnel list',
  'device list',
  'device versions',
  'release list',
  'rollout list',
  'account list',
  'key list',
  'node list',
  'certificate list',
  'join-key list',
  'capture list',
  'capture get web',
  'capture stop web',
  'capture delete web',
  'endpoint block other --reason test',
  'endpoint list --blocked',
  'endpoint unblock other',
  'token revoke --sub device --expires-at 2999-01-01T00:00:00Z',
  'token list',
  'token restore sub:device',
  'rule set www --endpoint www --allow public',
  'rule list',
  'rule get www',
  'rule explain / --endpoint www',
  'rule delete www',
  'server doctor',
  'node rebalance n1',
  'node undrain n1',
  'cluster members',
  'cluster forget-members',
  'event list',
]

/**
 * What a build shows when it runs: a node and an agent carry a request, and then every page and
 * command is asked. The facts are routes, shapes of JSON, metrics, kinds of records, settings
 * and exit codes.
 */
export async function runningFacts(build: Build): Promise<string[]> {
  const service = createServer((_request, response) => response.end('hello'))
  await once(service.listen(0, '127.0.0.1'), 'listening')
  const observer = new Observer(build)
  try {
    await observeCluster(observer, `127.0.0.1:${(service.address() as AddressInfo).port}`)
    await observeLocalCommands(observer, build)
    return observer.facts.filter((fact) => !AFTER_A_PING.test(fact) && !UNDER_LOAD.test(fact))
  } finally {
    observer.end()
    service.close()
  }
}

async function observeCluster(observer: Observer, service: string): Promise<void> {
  const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip']
  const binds = ports.map((port) => `--${port}.bind-addr ${ANY_PORT}`).join(' ')
  const stateDir = join(observer.build.folder, 'state')
  const node = observer.start('server', `${binds} --cluster.node-id n1 --state-dir ${stateDir}`)
  const started = await node.logged('node started')
  const [proxy = '', upstream, admin = ''] = ports.map((port) => urlOf(started[`${port}-port`]))
  const agentFlags = `--connect.url ${upstream} --server.enabled --server.bind-addr ${ANY_PORT}`
  const agent = observer.start('agent http', `web ${service} ${agentFlags}`)
  const agentUrl = urlOf((await agent.logged('serving metrics'))['port'])
  await node.logged('upstream connected')

  await observer.json('capture start web', `--server.url ${admin}`)
  // Not by `fetch`: the capture shows the header fields, and those of `fetch` change with Node.
  const request = get(proxy, { headers: { 'x-piko-endpoint': 'web' } })
  await text(((await once(request, 'response')) as [IncomingMessage])[0])
  await Promise.all([node.logged('request'), agent.logged('request')])
  for (const path of ADMIN_PATHS) await observer.page('node', admin, path)
  for (const path of ['/health', '/ready', '/metrics']) await observer.page('agent', agentUrl, path)
  const api = await fetch(`${admin}/api/v1/openapi.json`)
  if (api.ok) observer.facts.push(...apiFacts((await api.json()) as OpenApi))

  await observer.command('health', `--server.url ${admin}`)
  await observer.json('doctor', `checked ${service} --connect.url ${upstream}`)
  const load = '--requests 2 --clients 1 --endpoints 1 --upstreams 1 --output json'
  const urls = `--connect.proxy-url ${proxy} --connect.upstream-url ${upstream}`
  const result = await observer.start('bench http', `${load} ${urls}`).ended()
  observer.facts.push(...valueFacts(JSON.parse(result), 'json bench http $'))
  for (const line of ADMIN_COMMANDS) await observer.json(line, `--server.url ${admin}`)
  await observeBackup(observer, admin)

  await agent.ended('SIGTERM')
  await node.ended('SIGTERM')
  await observer.command('status cluster nodes', `--server.url ${admin}`, 'without a node')
}

async function observeLocalCommands(observer: Observer, { folder }: Build): Promise<void> {
  for (const program of ['server', 'agent', 'forward']) {
    const schema = JSON.parse(
      (await observer.command(`config schema ${program}`)) ?? '{}',
    ) as Schema
    observer.facts.push(...schemaFacts(schema, `setting ${program} $`))
  }
  const file = join(folder, 'file')
  writeFileSync(file, KEY)
  const jwks = await observer.command('key generate', `${file}.pem --output jwks`)
  observer.facts.push(...valueFacts(JSON.parse(jwks ?? '{}'), 'json key generate $'))
  const token = await observer.command('token create', `--key-file ${file} --endpoints web`)
  await observer.json('token inspect', `${token?.trim()} --key-file ${file}`)
  await observer.command('config check server', file, 'with an invalid file')
  await observer.command('', 'no-such-command', 'with an unknown command')
  await observer.command('server', '--no-such-flag', 'with an unknown flag')
  for (const line of ['--version', '--help']) await observer.command(line)
}

async function observeBackup(observer: Observer, admin: string): Promise<void> {
  const file = join(observer.build.folder, 'passphrase')
  writeFileSync(file, KEY)
  const rest = `${file}.backup --passphrase-file ${file} --server.url ${admin}`
  for (const line of ['backup create', 'backup restore']) await observer.json(line, rest)
}

function urlOf(port: unknown): string {
  return `http://127.0.0.1:${Number(port)}`
}

/**
 * Runs commands and notes what they show. A command has two parts: `line` is named in the facts,
 * and `rest` has what differs between runs.
 */
class Observer {
  readonly facts: string[] = []
  readonly build: Build
  private readonly ending = new AbortController()

  constructor(build: Build) {
    this.build = build
  }

  /** Runs a command in this process. Resolves with its output, or undefined when it fails. */
  async command(line: string, rest = '', condition = ''): Promise<string | undefined> {
    const cli = this.build.load('run') as { run: typeof run }
    let output = ''
    const print = (part: string): void => void (output += part)
    const code = await cli.run(wordsOf(line, rest), { env: {}, print, warn: () => {} })
    // A failure without a condition that causes it is a command that this release lacks.
    if (code === 0 || condition !== '') {
      this.facts.push(['exit', code, ...wordsOf(line, condition)].join(' '))
    }
    return code === 0 ? output : undefined
  }

  async json(line: string, rest: string): Promise<void> {
    const output = await this.command(line, `${rest} --output json`)
    if (output !== undefined) this.facts.push(...valueFacts(JSON.parse(output), `json ${line} $`))
  }

  async page(program: string, origin: string, path: string): Promise<void> {
    const response = await fetch(`${origin}${path}`)
    const body = await response.text()
    if (!response.ok) return
    const route = `route ${program} ${path}`
    this.facts.push(route)
    if (path === '/metrics') this.facts.push(...metricFacts(body, `metric ${program}`))
    else if (body !== '') this.facts.push(...valueFacts(JSON.parse(body), `${route} $`))
  }

  /** Starts a command in a process of its own. */
  start(line: string, rest: string) {
    const child = spawn(process.execPath, [this.build.program, ...wordsOf(line, rest)], { env: {} })
    this.ending.signal.addEventListener('abort', () => child.kill('SIGKILL'))
    const log = on(createInterface({ input: child.stderr }), 'line', { close: ['close'] })
    const end = Promise.all([text(child.stdout), once(child, 'close')])
    return {
      /** The next line of the log with this message. */
      async logged(message: string): Promise<Record<string, unknown>> {
        for (let seen = ''; ;) {
          const { done, value } = (await log.next()) as IteratorResult<[string], undefined>
          if (done === true) throw new Error(`${line} ended before "${message}":\n${seen}`)
          if (value[0].includes(`"msg":"${message}"`)) return JSON.parse(value[0]) as never
          seen += `${value[0]}\n`
        }
      },
      /** Resolves with the output. */
      ended: async (signal?: NodeJS.Signals): Promise<string> => {
        if (signal !== undefined) child.kill(signal)
        const [output] = await end
        this.facts.push(`exit ${child.exitCode} ${line}${signal ? ` after ${signal}` : ''}`)
        return output
      },
    }
  }

  /** Kills the processes that still run. */
  end(): void {
    this.ending.abort()
  }
}

function wordsOf(line: string, rest: string): string[] {
  return `${line} ${rest}`.trim().split(/ +/)
}

/** Piko's own metrics; those of the process depend on the system and on the version of Node. */
function* metricFacts(scrape: string, prefix: string): Generator<string> {
  for (const [, name, type] of scrape.matchAll(/^# TYPE (piko_\w+) (\w+)$/gm)) {
    yield `${prefix} ${name} ${type}`
  }
  for (const [, name, labels = ''] of scrape.matchAll(/^(piko_\w+)\{(.*)\}/gm)) {
    for (const [, label] of labels.matchAll(/(\w+)="/g)) yield `${prefix} ${name}{${label}}`
  }
  for (const [, kind] of scrape.matchAll(/^piko_records\{.*\bkind="(.*?)"/gm)) {
    yield `record kind ${kind}`
  }
}
