import { mkdtempSync, readFileSync } from 'node:fs'
import { Agent } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { build } from 'esbuild'
import { expect, onTestFinished, test } from 'vitest'
import { type NodeProcess, startNodeProcess } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { startAgent } from '../../support/piko/piko.ts'

/** A function of a request runs so often in each round. */
const REQUESTS = 20
const ROUNDS = 20

/** On a busy machine the timer of gossip runs as often; no other timer does. */
const NOT_OF_REQUESTS = /^src\/(main\.ts|core\/gossip\/|server\/cluster\/membership\/)/

/** At each SIGUSR2, prints where the functions begin that ran once a request since the last one. */
const REPORTER = `{
  const session = new (require('node:inspector').Session)()
  session.connect()
  session.post('Profiler.enable')
  session.post('Profiler.startPreciseCoverage', { callCount: true })
  process.on('SIGUSR2', () => session.post('Profiler.takePreciseCoverage', (_, { result }) => {
    const { functions = [] } = result.find(({ url }) => url.endsWith('/node.cjs')) ?? {}
    const all = functions.map(({ ranges }) => ranges[0])
    const called = all.filter(({ count }) => count >= ${REQUESTS})
    console.log('called', called.map(({ startOffset }) => startOffset).join())
  }))
}`

/** The files of a list in ARCHITECTURE.md, in the order in which a request enters them. */
function listedFiles(): string[] {
  const page = readFileSync('ARCHITECTURE.md', 'utf8')
  const [, list = ''] = page.split('<!-- the way of a request -->')
  return Array.from(list.matchAll(/`(src\/[\w/.-]+\.ts)`/g), ([, file = '']) => file)
}

/** Starts a node in a process of its own. `entered` tells the files that it ran since last time. */
async function tracedNode(): Promise<NodeProcess & { entered(): Promise<string[]> }> {
  const outfile = join(mkdtempSync(join(tmpdir(), 'piko-way-')), 'node.cjs')
  await build({
    entryPoints: ['src/main.ts'],
    outfile,
    bundle: true,
    platform: 'node',
    banner: { js: REPORTER },
    define: { 'import.meta.url': '""' },
  })
  // esbuild writes the path of each file above its code.
  const files = [...readFileSync(outfile, 'utf8').matchAll(/^\/\/ (\S+\.[cm]?[jt]s)$/gm)]
  const fileAt = (offset: string) => files.findLast(({ index }) => index < Number(offset))?.[1]
  const node = await startNodeProcess('n1', ['--workers=1', '--proxy.access-log.disable'], outfile)
  const entered = async () => {
    const line = node.program.nextLine(/^called ?(.*)/)
    node.program.child.kill('SIGUSR2')
    const [, offsets = ''] = await line
    const all = new Set(offsets.split(',').map((offset) => fileAt(offset) ?? ''))
    return [...all].filter((file) => file.startsWith('src/') && !NOT_OF_REQUESTS.test(file))
  }
  return { ...node, entered }
}

test('a plain GET runs the files that ARCHITECTURE.md lists, and no code of a disabled feature', async () => {
  const node = await tracedNode()
  const service = await HttpService.start((_request, response) => void response.end('hi'))
  onTestFinished(async () => service.close())
  await startAgent(node.upstream, service)
  await node.program.line(/"upstream connected"/)
  const agent = new Agent({ keepAlive: true })
  onTestFinished(() => agent.destroy())
  await send(node.proxy, { agent })
  await node.entered()
  const rounds: string[][] = []
  while (rounds.length < ROUNDS) {
    // One more: the node may finish a request after its client has the response.
    for (let i = 0; i <= REQUESTS; i++) expect((await send(node.proxy, { agent })).status).toBe(200)
    rounds.push(await node.entered())
  }
  const entered = rounds.reduce((all, round) => all.filter((file) => round.includes(file)))
  const files = listedFiles()
  expect(files).not.toEqual([])
  expect(entered).toEqual(expect.arrayContaining(files))
  // Only usage, traffic statistics and the request sample are on by default.
  expect(
    entered.filter(
      (file) =>
        /^src\/server\/features\/(?!usage\/|traffic\/)/.test(file) &&
        !/inspector\/(request-tap|request-sample|recent-requests)/.test(file),
    ),
  ).toEqual([])
})
