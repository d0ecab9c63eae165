import { expect, test } from 'vitest'
import { parseFlags } from './flags.ts'
import { formatDiagnostic } from '../diagnostics/format-diagnostics.ts'
import { duration, flag } from '../schema/number-fields.ts'
import { items, list, section } from '../schema/section.ts'
import { address, choice, text } from '../schema/text-fields.ts'

const help = 'Explained elsewhere.'

const root = section({
  proxy: section({
    bindAddr: address({ help, default: ':8000' }),
    timeoutMs: duration({ help, default: '30s', aliases: ['wait'] }),
    verbose: flag({ help }),
    only: text({ help, yamlOnly: true }),
  }),
  join: list({ help }),
  tenants: items(section({ id: text({ help }) }), { help }),
})

function parsed(...argv: string[]) {
  const { flags, positionals, problems } = parseFlags([root], argv)
  const texts = Object.fromEntries(
    [...flags].map(([name, given]) => [name, given.map((one) => one.text)]),
  )
  return { texts, positionals, problems: problems.map(formatDiagnostic) }
}

test("a flag's value can be given as the next argument or after an equals sign", () => {
  expect(parsed('--proxy.bind-addr', ':1', '--proxy.timeout=5s')).toEqual({
    texts: { 'proxy.bind-addr': [':1'], 'proxy.timeout': ['5s'] },
    positionals: [],
    problems: [],
  })
})

test('positional arguments can appear anywhere, and -- ends flag parsing', () => {
  const { positionals, texts } = parsed('http', '--proxy.verbose', 'a', '--', '--proxy.verbose=no')
  expect(positionals).toEqual(['http', 'a', '--proxy.verbose=no'])
  expect(texts).toEqual({ 'proxy.verbose': ['true'] })
})

test.each([
  ['--proxy.verbose', 'true'],
  ['--proxy.verbose=true', 'true'],
  ['--proxy.verbose=false', 'false'],
  ['--no-proxy.verbose', 'false'],
])('the boolean flag %s parses as %s', (argument, value) => {
  expect(parsed(argument).texts).toEqual({ 'proxy.verbose': [value] })
})

test('a repeated flag keeps every value, in order', () => {
  expect(parsed('--join', 'a,b', '--join=c').texts).toEqual({ join: ['a,b', 'c'] })
})

test('a legacy flag alias sets the flag that replaced it', () => {
  expect(parsed('--proxy.wait=5s').texts).toEqual({ 'proxy.timeout': ['5s'] })
})

test('a flag and its legacy alias are rejected if their values differ', () => {
  const both = (wait: string) => parsed('--proxy.timeout=5s', `--proxy.wait=${wait}`)
  expect(both('5s').problems).toEqual([])
  expect(both('6s').problems).toEqual([
    '--proxy.timeout and --proxy.wait are aliases for the same setting, but have different values',
  ])
})

test('repeating a single-value flag with a different value is not an error', () => {
  expect(parsed('--proxy.timeout=5s', '--proxy.timeout=6s').problems).toEqual([])
  expect(parsed('--proxy.verbose', '--no-proxy.verbose').problems).toEqual([])
})

test.each([
  [['--proxy.timout', '5s'], 'unknown flag --proxy.timout', '--proxy.timeout'],
  [['--proxy.bind_addr=:1'], 'unknown flag --proxy.bind_addr', '--proxy.bind-addr'],
  [['--bind-addr', ':1'], 'unknown flag --bind-addr', '--proxy.bind-addr'],
])(
  'the unknown flag %j is reported with a suggestion for a similar flag',
  (argv, problem, suggestion) => {
    const { problems, positionals } = parsed(...argv)
    expect(problems).toEqual([`${problem}\n  did you mean ${suggestion}?`])
    // The value of an unknown flag is not a positional.
    expect(positionals).toEqual([])
  },
)

test.each([
  [['--nothing-like-it'], 'unknown flag --nothing-like-it'],
  [['-x'], 'unknown flag -x'],
  [['--__proto__=1'], 'unknown flag --__proto__'],
  [['--proxy.timeout'], '--proxy.timeout requires a value'],
  [['--proxy.timeout', '--proxy.verbose'], '--proxy.timeout requires a value'],
  [['--tenants=a'], '--tenants is not a flag: it can only be set in the configuration file'],
  [['--proxy.only=a'], '--proxy.only is not a flag: it can only be set in the configuration file'],
])('the arguments %j are rejected', (argv, problem) => {
  expect(parsed(...argv).problems).toEqual([problem])
})

const withShorthands = section({
  config: section({ path: text({ help }) }),
  connect: section({ url: text({ help }) }),
  output: choice(['yaml', 'json'], { help }),
  reason: text({ help }),
  watch: flag({ help }),
  yes: flag({ help }),
})

test.each([
  ['-o json a', 'output=json a'],
  ['-ojson a', 'output=json a'],
  ['-o=json a', 'output=json a'],
  ['--json a', 'output=json a'],
  ['-c =f', 'config.path==f'],
  ['--config=f --url u', 'config.path=f connect.url=u'],
  ['-y a -w', 'yes=true watch=true a'],
  ['-wo json a', 'watch=true output=json a'],
  ['--reason -y', 'reason=-y'],
  ['--reason -o=json', 'reason=-o=json'],
  ['--reason=--json -- -y', 'reason=--json -y'],
  ['-o', '-o requires a value'],
  ['--y', 'unknown flag --y'],
  ['--json=false', '--json takes no value'],
  ['--json -o yaml', expect.stringContaining('have different values')],
])('shorthands: %s', (line, expected) => {
  const { flags, positionals, problems } = parseFlags([withShorthands], line.split(' '))
  const values = [...flags].map(([name, [first]]) => `${name}=${first.text}`)
  expect(problems[0]?.text ?? [...values, ...positionals].join(' ')).toEqual(expected)
})

test('a shorthand needs its long flag, and never replaces a declared flag', () => {
  expect(parsed('-y').problems).toEqual(['unknown flag -y'])
  const own = section({ url: text({ help }), output: choice(['pem'], { help }) })
  expect([...parseFlags([withShorthands, own], ['--url=u']).flags.keys()]).toEqual(['url'])
  expect(parseFlags([own], ['--json']).problems[0].text).toBe('unknown flag --json')
})
