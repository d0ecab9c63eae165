import { expect, test } from 'vitest'
import { classifyFlags, listFlags } from '#io/config/read/flag-help.ts'
import type { CommandContext } from '#io/command/command.ts'
import { loadAllCommands } from './commands.ts'
import { getCommandPaths } from './find-command.ts'
import { HELP_GROUPS, printHelp } from './help.ts'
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

test.each(COMMANDS)(
  'the help for $words fits on one screen, apart from its own flags',
  async ({ words, sections }) => {
    const { code, stdout } = await printed([...words, '--help'])
    expect(code).toBe(0)
    expect(stdout.split('\n').length).toBeLessThanOrEqual(
      41 + 3 * classifyFlags(sections).own.length,
    )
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

const NOUNS = Object.values(HELP_GROUPS).flatMap((rows) =>
  Object.keys(rows).flatMap((nouns) => nouns.split(', ')),
)

/** Every command and every group of commands, such as `piko agent`, including aliases. */
const TOPICS = new Set(
  COMMANDS.flatMap(getCommandPaths).flatMap((words) =>
    words.map((_, index) => words.slice(0, index + 1).join(' ')),
  ),
)

/** Matches a row's first column, and captures the rest of the line. */
const FIRST_COLUMNS = {
  'Commands:': /^ {2}[a-z-]+(?: [a-z-]+)*(.*)/,
  flags: /^ {2}(?:-\S+, )*--[a-z\d.-]+(?: <[^>]*>(?:,?\.\.\.|,?\u2026)?)?(.*)/,
}

test.each([80, 100])(
  'columns never run together on a terminal of %i',
  { tags: 'slow' },
  async (columns) => {
    const { stdout: main } = await printed(['--help'], { columns })
    for (const [title, rows] of Object.entries(HELP_GROUPS)) {
      expect(main).toMatch(new RegExp(`^${title}: {2,}\\S`, 'm'))
      for (const nouns of Object.keys(rows))
        expect(main).toMatch(new RegExp(` {2}${nouns} {2,}\\S`))
    }
    for (const topic of ['', ...TOPICS]) {
      for (const flag of ['--help', '--help-all']) {
        const { code, stdout } = await printed([...topic.split(' ').filter(Boolean), flag], {
          columns,
        })
        expect(code).toBe(0)
        for (const table of stdout.split('\n\n')) {
          const pattern = FIRST_COLUMNS[table.split('\n')[0]] ?? FIRST_COLUMNS.flags
          const rows = table.split('\n').flatMap((line) => {
            const rest = pattern.exec(line)?.[1]
            return rest ? [{ line, rest, start: line.length - rest.trimStart().length }] : []
          })
          const misplaced = rows.filter(
            ({ rest, start }) => !rest.startsWith('  ') || start !== rows[0].start,
          )
          expect({ topic, misplaced }).toEqual({ topic, misplaced: [] })
        }
      }
    }
  },
)

test('every visible noun is in exactly one group of the main help', () => {
  const visible = COMMANDS.filter(({ replacedBy }) => replacedBy === undefined)
  expect(NOUNS.toSorted()).toEqual(
    [...new Set(visible.map(({ words }) => String(words[0])))].toSorted(),
  )
})

test('every old form names a command that exists', () => {
  const names = COMMANDS.map(({ words }) => words.join(' '))
  for (const name of COMMANDS.flatMap(({ replacedBy }) => replacedBy ?? []))
    expect(names).toContain(name.replace(/ --.*/, ''))
})

test('the main help fits on one screen', () => {
  let text = ''
  printHelp([], { words: [] }, { columns: 80, print: (help) => (text += help) })
  expect(text.trimEnd().split('\n').length).toBeLessThanOrEqual(28)
})

test('the help of every command has an example and describes each of its own flags', async () => {
  for (const { words, sections } of COMMANDS) {
    const { stdout } = await printed([...words, '--help'])
    expect(stdout).toMatch(/^Examples:\n( {2}.*\n)* {2}.*piko /m)
    const hasSettingsTree =
      sections.some(({ fields }) => fields.connect?.node === 'section') ||
      /^(server|agent|http|tcp|forward|tenant|install|enroll|doctor)$/.test(words[0])
    const leaves = hasSettingsTree
      ? listFlags(sections[0]).filter(({ path }) => path.length === 1)
      : sections.flatMap(listFlags).filter(({ flag }) => !/^(token$|(tls|config|log)\.)/.test(flag))
    for (const { flag } of leaves)
      expect(stdout).toMatch(
        new RegExp(String.raw`^  (-\S+, )*--${flag}( <.*?>\S*)?\s{2,}[^\s-]`, 'm'),
      )
  }
})

test('the short help shows shorthands and leaves out the TLS flags', async () => {
  const { stdout } = await printed(['server', 'doctor', '--help'])
  expect(stdout).toMatch(/--url, --server.url[^]*--token-file[^]*-o, --output[^]*--json/)
  expect(stdout).not.toContain('--tls.cert')
})

test.each(['test', 'test cluster'])('piko %s --help names the new form', async (line) => {
  const { stdout } = await printed([...line.split(' '), '--help'])
  expect(stdout).toContain('Old form of "piko cluster demo"')
})

test('aliases and shorthands work from the command line', async () => {
  expect(await printed(['keys', 'generate', '-h'])).toEqual(
    await printed(['key', 'generate', '-h']),
  )
  const { stdout } = await printed(
    'install agent http web 3000 --url http://127.0.0.1:1 --dry-run'.split(' '),
  )
  expect(stdout).toContain('--connect.url=http://127.0.0.1:1')
})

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
