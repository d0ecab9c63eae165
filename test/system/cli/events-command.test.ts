import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { startAgent, startServer, type RunningServer } from '../../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'
import { runPiko } from '../../support/piko/run-piko.ts'

/** `piko event list`, against real nodes. */

const SERVICE = { port: 1 }

const argumentsFor = ({ addresses }: RunningServer, line: string) => [
  ...line.split(' '),
  `--server.url=http://127.0.0.1:${addresses.admin.port}`,
]

async function piko(node: RunningServer, line: string) {
  return runPiko(argumentsFor(node, line))
}

function follow(node: RunningServer, format: string): RunningProgram {
  const line = `event list --watch --types tunnel.* --output ${format}`
  return new RunningProgram([BUNDLE, ...argumentsFor(node, line)])
}

async function startNode(): Promise<RunningServer> {
  const node = await startServer()
  await startAgent(node.addresses.upstream, SERVICE, { endpointId: 'orders' })
  await node.log.logged('upstream connected')
  return node
}

test('piko event list shows past events', async () => {
  const node = await startNode()
  const { stdout } = await piko(node, 'event list --types tunnel.* --output table')
  expect(stdout).toMatch(/^TIME +TYPE +SUBJECT +TENANT +NODE +DATA\n/)
  expect(stdout).toMatch(/Z +tunnel\.connected +orders +- +\S+ +client_ip=127\.0\.0\.1 .*\n$/)
  const json = await piko(node, 'event list --subject other --output json')
  expect(JSON.parse(json.stdout)).toEqual([])
})

test('piko event list --watch prints events as they arrive, in every output format', async () => {
  const node = await startNode()
  const programs = ['json', 'yaml', 'table'].map((format) => follow(node, format))
  const [json, yaml, table] = programs as [RunningProgram, RunningProgram, RunningProgram]
  await Promise.all(programs.map(async (program) => program.line(/orders/)))
  await startAgent(node.addresses.upstream, SERVICE, { endpointId: 'shop' })
  await table.line(/^\S+Z +tunnel\.connected +shop +- /)
  await Promise.all([json.line(/shop/), yaml.line(/reason|client_ip/), yaml.line(/shop/)])

  const events = [{ subject: 'orders' }, { type: 'tunnel.connected', subject: 'shop' }]
  const lines = (await json.stop('SIGTERM')).stdout.trim().split('\n')
  expect(lines.map((line) => JSON.parse(line) as unknown)).toMatchObject(events)
  expect(parse((await yaml.stop('SIGTERM')).stdout)).toMatchObject(events)
})

test('piko event list --watch exits cleanly when its stdout is closed', async () => {
  const node = await startNode()
  const program = follow(node, 'json')
  await program.line(/orders/)
  program.child.stdout?.destroy()
  await startAgent(node.addresses.upstream, SERVICE, { endpointId: 'shop' })
  expect(await program.ended).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^piko: the node remembers .*\npiko: earlier changes .*\n$/),
  })
})

test('piko event list --watch explains an unknown event type or a wrong port', async () => {
  const node = await startServer()
  const unknown = await piko(node, 'event list --watch --types endpoint.off')
  expect(unknown.stderr).toMatch(/failed to get events: .*endpoint\.offline/)
  const { addresses } = node
  const wrong = { ...node, addresses: { ...addresses, admin: addresses.upstream } }
  const { code, stderr } = await piko(wrong, 'event list --watch')
  expect(code).toBe(1)
  expect(stderr).toMatch(/failed to get events: .* is the upstream port of a Piko node/)
})

test.each(['event list --types admin.action', 'rule history'])(
  'piko %s says where its record starts, and that the log has the rest',
  async (line) => {
    const node = await startNode()
    expect((await piko(node, line)).stderr).toMatch(
      /events since 20\d\d-.*logs, as "admin action"/s,
    )
  },
)
