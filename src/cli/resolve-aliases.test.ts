import { expect, test } from 'vitest'
import { resolveAliases } from './resolve-aliases.ts'

const command = (name, rest = {}) => ({ words: name.split(' '), arguments: '', ...rest })
const COMMANDS = [
  ...['endpoint', 'device', 'node', 'rule'].flatMap((noun) => [`${noun} list`, `${noun} get`]),
  ...'status,server,node drain,rule delete,device revoke,token revoke'.split(','),
].map((name) => command(name))
COMMANDS.push(
  command('agent http', { aliases: [['agent']] }),
  command('status upstream endpoints', { replacedBy: 'endpoint list' }),
  command('test cluster', { replacedBy: 'cluster demo' }),
)

const resolve = (line, wantsHelp = false) =>
  resolveAliases(COMMANDS, line.split(' '), wantsHelp).join(' ')

test.each([
  ['endpoints', 'endpoint list'],
  ['endpoint ls', 'endpoint list'],
  ['endpoints describe ls', 'endpoint get ls'],
  ['rule rm a', 'rule delete a'],
  ['tokens', 'token'],
])('piko %s means piko %s', (line, expected) => {
  expect(resolve(line)).toBe(expected)
})

test('the help for a plural noun is the help for the noun', () => {
  expect(resolve('rules', true)).toBe('rule')
})

test.each([
  ['agents', '"piko device list"?'],
  ['servers', '"piko server"?'],
  ['get endpoints', '"piko endpoint list"?'],
  ['get agents', '"piko device list"?'],
  ['describe endpoint web', '"piko endpoint get web"?'],
  ['drain n1', 'mean "piko node drain n1"?'],
  ['drain node n1', '"piko node drain n1"?'],
  ['delete node n1', '"piko node --help"?'],
  [`revoke ${'secret'.repeat(20)}`, '"piko device revoke" or "piko token revoke"?'],
  ['get pods', 'the noun comes first'],
  ['endpont', '"piko endpoint"?'],
  ['endpoints lst', '"piko endpoint list"?'],
  ['endpoint rm', 'unknown command "endpoint rm"; use list, get, or see piko endpoint --help'],
  ['test clustr', '"piko cluster demo"?'],
  ['status bogus', 'unknown command "status bogus"; see piko status --help'],
])('piko %s is rejected with a hint', (line, hint) => {
  expect(() => resolve(line)).toThrow(hint)
})
