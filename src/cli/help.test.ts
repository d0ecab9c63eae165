import { expect, test } from 'vitest'
import type { CommandContext } from './command.ts'
import { loadAllCommands } from './commands.ts'
import { run } from './run.ts'

const COMMANDS = await loadAllCommands()

async function printed(
  argv: readonly string[],
  terminal: Pick<CommandContext, 'colors' | 'columns'> = {},
) {
  const output = { code: 0, stdout: '', stderr: '' }
  output.code = await run(argv, {
    env: {},
    print: (text) => void (output.stdout += text),
    warn: (text) => void (output.stderr += text),
    ...terminal,
  })
  return output
}

test.each(COMMANDS.map(({ words }) => words))(
  'the help for %s %s fits on one screen',
  async (...words) => {
    const { code, stdout } = await printed([...words, '--help'])
    expect(code).toBe(0)
    expect(stdout.split('\n').length).toBeLessThanOrEqual(41)
    expect(stdout.split('\n').filter((line) => line.length > 100)).toEqual([])
  },
)

test.each([[], ...COMMANDS.flatMap(({ words }) => [words, [...words, '--help-all']])])(
  'piko help %s %s %s: lines fit in 80 columns',
  async (...words) => {
    const { stdout } = await printed(['help', ...words], { columns: 80 })
    expect(stdout.split('\n').filter((line) => line.length > 80)).toEqual([])
  },
)

test('a long example is wrapped with shell line continuations', async () => {
  const { stdout } = await printed(['agent', 'http', '--help'], { columns: 80 })
  expect(stdout).toContain(`
  piko agent http my-endpoint 10.0.0.7:8080 \\
      --connect.url https://piko.example.com:8001
`)
})

test('piko help and piko version accept the conventional flag forms', async () => {
  expect(await printed(['help', 'agent', 'http'])).toEqual(
    await printed(['agent', 'http', '--help']),
  )
  expect(await printed(['help'])).toEqual(await printed([]))
  const version = await printed(['version'])
  expect(version.stdout).toMatch(/^piko \d+\.\d+\.\d+/)
  for (const flag of ['-v', '--version']) expect(await printed([flag])).toEqual(version)
})

test('the short help lists the flag groups that --help-all documents', async () => {
  const { stdout: short } = await printed(['server', '--help'])
  expect(short).toContain('--proxy.bind-addr')
  expect(short).toContain('More flags (--help-all): ')
  expect(short).not.toContain('--proxy.http.idle-timeout')
  const { code, stdout: long } = await printed(['server', '--help-all'])
  expect(code).toBe(0)
  expect(long).toContain('--proxy.http.idle-timeout <duration>')
})

test('the help for piko agent lists its subcommands, short forms and common flags', async () => {
  const { stdout } = await printed(['agent', '-h'])
  expect(stdout).toContain('  agent tcp ')
  expect(stdout).toContain('  piko agent [<endpoint> <addr>] [flags]\n  piko agent --endpoints my-')
  expect(stdout).toMatch(/--connect.url <url>[^]*\$PIKO_URL[^]*--connect.token <secret>/)
  expect((await printed(['agent', '--help-all'])).stdout).toContain('--connect.tunnels')
})

test('help and configuration errors are colored only when colors are enabled', async () => {
  const colors = { print: true, warn: true }
  expect((await printed(['server', '--help'], { colors })).stdout).toContain('\u001b[1mUsage:')
  expect((await printed(['server', '--log.levl', 'x'], { colors })).stderr).toContain('\u001b[32m')
  expect((await printed(['server', '--help'])).stdout).not.toContain('\u001b')
  expect((await printed(['server', '--log.levl', 'x'])).stderr).not.toContain('\u001b')
})

test.each([
  [['agent', '--endpoints', 'orders'], 'orders has no address (expected <endpoint>/<addr>)'],
  [['agent', '--endpoints', 'a/1,/2'], 'the endpoint name must not be empty'],
  [['agent', '--endpoints', 'a/1,b/1,a/1'], 'a/1 is specified twice'],
  [['agent', 'http', '--endpoints', 'a/over there'], 'over there is not a valid address'],
  [['agent', 'http'], '<endpoint> is missing'],
  [['agent', 'orders'], '<addr> is missing'],
])('piko %j is rejected', async (argv, message) => {
  const { code, stderr } = await printed(argv)
  expect(code).toBe(2)
  expect(stderr).toContain(message)
})
