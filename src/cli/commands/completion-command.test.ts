import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { loadAllCommands } from '../commands.ts'
import { buildCompletionScript } from './completion-command.ts'

const COMMANDS = await loadAllCommands()
const VISIBLE = COMMANDS.filter(({ replacedBy }) => replacedBy === undefined)
const folder = mkdtempSync(join(tmpdir(), 'piko-completion-'))
afterAll(() => rmSync(folder, { recursive: true }))

const script = join(folder, 'piko.bash')
writeFileSync(script, buildCompletionScript('bash', COMMANDS))

/** What bash offers for the last word of a command line. */
function offered(words: readonly string[]): string[] {
  const line = words.map((word) => `'${word}'`).join(' ')
  const ask = `source ${script}; COMP_WORDS=(${line}); COMP_CWORD=${words.length - 1}
    _piko; printf '%s\\n' "\${COMPREPLY[@]}"`
  const output = execFileSync('bash', ['-c', ask], { encoding: 'utf8', cwd: folder })
  return output.split('\n').filter((line_) => line_ !== '')
}

test('bash completes all top-level commands', () => {
  expect(offered(['piko', ''])).toEqual([...new Set(VISIBLE.map(({ words }) => words[0]))])
})

test.each([
  [['piko', 'ser'], ['server']],
  [
    ['piko', 'agent', ''],
    ['http', 'start'],
  ],
  [['piko', 'cluster', 'de'], ['demo']],
  [
    ['piko', 'server', 'doctor', '-'],
    ['-o', '--json', '--url', '-c', '--config'],
  ],
  [['piko', 'server', 'doctor', '-o', 'j'], ['json']],
  [['piko', 'completion', 'z'], ['zsh']],
  [['piko', 'server', '--proxy.b'], ['--proxy.bind-addr']],
  [
    ['piko', 'server', '--hel'],
    ['--help', '--help-all'],
  ],
  [['piko', 'server', '--log.level', 'w'], ['warn']],
  [
    ['piko', 'server', '--log.level', '=', ''],
    ['debug', 'info', 'warn', 'error'],
  ],
  [['piko', 'server', '--log.level', '=', 'e'], ['error']],
  [['piko', 'agent', 'http', 'orders', '3000', '--connect.ur'], ['--connect.url']],
  [['piko', 'bogus', '--proxy'], []],
])('bash completes %j', (words, expected) => {
  const found = offered(words)
  expect(found).toEqual(expect.arrayContaining(expected))
  expect(found.filter((word) => !word.startsWith(words.at(-1) ?? ''))).toEqual(
    words.at(-1) === '=' ? expected : [],
  )
})

test.for(['bash', 'zsh', 'fish'] as const)('the %s script has valid syntax', (shell, { skip }) => {
  skip(spawnSync(shell, ['--version']).error !== undefined, `${shell} is not installed`)
  const file = join(folder, `piko.${shell}`)
  writeFileSync(file, buildCompletionScript(shell, COMMANDS))
  const { status, stderr } = spawnSync(shell, ['-n', file], { encoding: 'utf8' })
  expect({ status, stderr }).toMatchObject({ status: 0 })
})

test.each(['zsh', 'fish'] as const)('the %s script contains every command and flag', (shell) => {
  const text = buildCompletionScript(shell, COMMANDS)
  expect(text).toContain('proxy.bind-addr')
  for (const { summary } of VISIBLE) expect(text).toContain(summary.replaceAll("'", `'\\''`))
})

test.each([
  ['server', '-c'],
  ['server', '--config.path'],
  ['login', '--token-file'],
])('bash leaves the files of %s %s to readline, which quotes them', (...words) => {
  expect(offered(['piko', ...words, ''])).toEqual([])
})

test('bash completes a context name after its colon', () => {
  const ask = `source ${script}; piko() { echo host:8002; echo other; }
    COMP_LINE='piko logout host:8' COMP_POINT=18 COMP_WORDS=(piko logout host : 8) COMP_CWORD=4
    _piko piko 8; echo "\${COMPREPLY[@]}"`
  expect(execFileSync('bash', ['-c', ask], { encoding: 'utf8' })).toBe('8002\n')
})
