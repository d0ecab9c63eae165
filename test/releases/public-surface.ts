import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Build } from './build.ts'
import { commandFacts } from './command-facts.ts'
import { rpcFacts } from './rpc-facts.ts'
import { runningFacts } from './running-facts.ts'
import { sdkFacts } from './sdk-facts.ts'

/**
 * What users and other nodes can rely on in a build, as sorted lines. Each line is one independent
 * fact, so a later build that only adds to the surface still has all lines.
 *
 *     flag server --proxy.timeout
 *     sdk piko Listener.close
 *     metric node piko_proxy_requests_total{status}
 */
export async function publicSurface(build: Build): Promise<string[]> {
  const facts = [
    ...packageFacts(build),
    ...environmentFacts(build),
    ...documentedMetrics(build),
    ...(await commandFacts(build)),
    ...sdkFacts(build),
    ...rpcFacts(build),
    ...(await runningFacts(build)),
  ]
  return [...new Set(facts)].sort()
}

function packageFacts({ folder }: Build): string[] {
  const manifest = readFileSync(join(folder, 'package.json'), 'utf8')
  const { bin, exports } = JSON.parse(manifest) as Record<'bin' | 'exports', Record<string, string>>
  return [
    ...Object.keys(bin).map((name) => `package bin ${name}`),
    ...Object.values(bin).map((path) => `package program ${path}`),
    ...Object.keys(exports).map((path) => `package exports ${path}`),
  ]
}

const NAME = String.raw`(?:PIKO|OTEL|SSL|NODE)_\w+|[A-Z]+_(?:PROXY|COLOR)|(?:https?|all|no)_proxy`

/** A name as code reads it, not as a word of a text: `"NAME"`, `env.NAME`, `{ NAME, NAME: x }`. */
const VARIABLE = new RegExp(
  String.raw`(?<=")(?:${NAME})(?=")|(?<=env\.|\{ (?:[\w:=" ]+, )*)(?:${NAME})\b`,
  'g',
)

/** Not for users: how a program starts its own processes, and an export of the SDK. */
const OTHER_NAMES = new Set([
  'PIKO_WORKER',
  'PIKO_WORKER_COUNT',
  'PIKO_DETACHED_ARGUMENTS',
  'PIKO_ERRORS',
])

function environmentFacts({ folder }: Build): string[] {
  return readdirSync(join(folder, 'dist'))
    .filter((name) => name.endsWith('.js'))
    .flatMap((name) => readFileSync(join(folder, 'dist', name), 'utf8').match(VARIABLE) ?? [])
    .filter((name) => !OTHER_NAMES.has(name))
    .map((name) => `env ${name}`)
}

/** A scrape lacks the metrics of features that are off, and the labels of those without a value. */
function* documentedMetrics({ folder }: Build): Generator<string> {
  const page = readFileSync(join(folder, 'docs/reference/metrics.md'), 'utf8')
  for (const [, name, type, labels] of page.matchAll(
    /^\| `(piko_\w+)` \| (\w+) \|(?:(.*?)\|.*\|)?/gm,
  )) {
    yield `documented metric ${name} ${type}`
    for (const [, label] of labels?.matchAll(/`(\w+)`/g) ?? []) {
      yield `documented metric ${name}{${label}}`
    }
  }
}
