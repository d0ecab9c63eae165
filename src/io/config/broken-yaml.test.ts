import { parseYaml } from './read/parse-yaml.ts'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { formatDiagnostics } from './diagnostics/format-diagnostics.ts'
import { loadConfig } from './read/load-config.ts'
import { duration, flag } from './schema/number-fields.ts'
import { ConfigError } from './diagnostics/diagnostic.ts'
import { list, section } from './schema/section.ts'
import { address, secret, text } from './schema/text-fields.ts'

/** Invalid YAML files, each with the complete error message. */

const help = 'Explained elsewhere.'

const server = section({
  cluster: section({ nodeId: text({ help }), join: list({ help }) }),
  proxy: section({
    bindAddr: address({ help, default: ':8000' }),
    timeoutMs: duration({ help, default: '30s' }),
    accessLog: section({ disable: flag({ help }) }),
    auth: section({ hmacSecretKey: secret({ help }) }),
  }),
  gracePeriodMs: duration({ help, default: '1m', required: true }),
})

const folder = mkdtempSync(join(tmpdir(), 'piko-yaml-'))
afterAll(() => rmSync(folder, { recursive: true }))

/** Returns the error message for `yaml`, loaded as a file named piko.yaml. */
function messageAbout(yaml: string | Uint8Array): string {
  const file = join(folder, 'piko.yaml')
  writeFileSync(file, yaml)
  try {
    loadConfig(server, { file })
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    return formatDiagnostics(error).replaceAll(file, 'piko.yaml')
  }
  return 'nothing is wrong'
}

const transcript = `
## an empty file
=>
piko.yaml: the file is empty

## a file of comments
# proxy:
=>
piko.yaml: the file is empty

## a file that is null
~
=>
piko.yaml: the file is empty

## a list as the root
- proxy
- upstream
=>
piko.yaml:1:1: the file must be a map of keys and values
    1 | ***
      | ^^^
  found: a list
  allowed: cluster, proxy, grace_period

## a string as the root
proxy
=>
piko.yaml:1:1: the file must be a map of keys and values
    1 | ***
      | ^^^
  found: a single value
  allowed: cluster, proxy, grace_period

## a quote that is not closed
proxy:
  bind_addr: ":8000
=>
piko.yaml:2:14: the closing quote is missing
    2 |   bind_addr: ":8000
      |              ^

## text after a quote
cluster:
  node_id: 'it's'
=>
piko.yaml:2:16: unexpected text after a quoted value
    2 |   node_id: 'it's'
      |                ^^

## a key without a colon
proxy
  bind_addr: :8000
=>
piko.yaml:1:1: a colon is missing after the key
    1 | proxy
      | ^^^^^

## a last key without a colon
grace_period: 1m
proxy
=>
piko.yaml:2:1: a colon and a space are missing after the key
    2 | proxy
      | ^^^^^

## a colon in a plain value
cluster:
  node_id: a: b
=>
piko.yaml:2:12: a value that contains ": " must be written in quotes
    2 |   node_id: a: b
      |            ^

## uneven indentation
proxy:
   bind_addr: :8000
  timeout: 30s
=>
piko.yaml:3:1: this key is indented differently from its siblings
    3 |   timeout: 30s
      | ^

## a reserved first character
cluster:
  node_id: @home
=>
piko.yaml:2:12: a value that starts with this character must be quoted
    2 |   node_id: @home
      |            ^

## a list that is not closed
cluster:
  join: [a, b
=>
piko.yaml:2:9: the closing } or ] is missing
    2 |   join: [a, b
      |         ^

## a mapping that is not closed
proxy: {timeout: 30s
grace_period: 1m
=>
piko.yaml:1:8: the closing } or ] is missing
    1 | proxy: {timeout: 30s
      |        ^

## two documents
grace_period: 1m
---
grace_period: 2m
=>
piko.yaml:2:1: the file contains more than one YAML document
    2 | ---
      | ^

## a duplicate key
grace_period: 1m
proxy:
grace_period: 2m
=>
piko.yaml:3:1: duplicate key "grace_period"
    3 | grace_period: 2m
      | ^^^^^^^^^^^^

## a duplicate secret
proxy:
  auth:
    hmac_secret_key: one
    hmac_secret_key: two
=>
piko.yaml:4:5: duplicate key "hmac_secret_key"
    4 |     hmac_secret_key: ***
      |     ^^^^^^^^^^^^^^^

## a syntax error beside a secret
proxy:
  auth:
    hmac_secret_key: "hunter2
=>
piko.yaml:3:22: the closing quote is missing
    3 |     hmac_secret_key: ***
      |                      ^

## an alias without an anchor
proxy:
  timeout: *slow
=>
piko.yaml:2:12: alias *slow has no preceding anchor &slow
    2 |   timeout: *slow
      |            ^^^^^

## an anchor that contains itself
proxy: &loop
  access_log: *loop
=>
piko.yaml:2:15: alias *loop contains itself
    2 |   access_log: *loop
      |               ^^^^^

## a merge of a non-mapping
proxy:
  <<: 30s
=>
piko.yaml:2:3: the merge key << must refer to a section, as in <<: *name
    2 |   <<: 30s
      |   ^^

## a tag
proxy:
  timeout: !seconds 30
=>
piko.yaml:2:21: YAML tag !seconds is not supported
    2 |   timeout: !seconds 30
      |                     ^^

piko.yaml:2:21: proxy: timeout is not a duration
    2 |   timeout: !seconds 30
      |                     ^^
  allowed: a duration, such as 100ms, 30s or 1m30s

## a key that is not a scalar name
proxy:
  ? [a, b]
  : c
=>
piko.yaml:2:5: a key must be a non-empty string
    2 |   ? [a, b]
      |     ^^^^^^

## a misaligned list item
cluster:
  join:
    - a
   - b
=>
piko.yaml:4:1: this item is indented differently from its siblings
    4 |    - b
      | ^

## a quote that is not closed further up
cluster:
  node_id: "a
proxy:
  bind_addr: :8000
=>
piko.yaml:2:12: the closing quote is missing
    2 |   node_id: "a
      |            ^
`

/** Splits the transcript at its titles; each case is the YAML text, `=>`, and the message. */
const cases = transcript
  .split(/^## /m)
  .slice(1)
  .map((part) => {
    const [, title = '', yaml = '', message = ''] =
      /^(.*)\n([\s\S]*?)=>\n([\s\S]*)$/.exec(part) ?? []
    return { title, yaml, message: message.trimEnd() }
  })

test.each(cases)('$title', ({ yaml, message }) => {
  expect(messageAbout(yaml)).toBe(message)
})

test('a tab used for indentation is reported', () => {
  expect(messageAbout('proxy:\n\tbind_addr: :8000\n')).toBe(
    [
      'piko.yaml:2:1: a tab is used as indentation, but YAML only allows spaces',
      '    2 |  bind_addr: :8000',
      '      | ^',
    ].join('\n'),
  )
})

test('an unquoted variable in a flow sequence is reported', () => {
  expect(messageAbout('cluster:\n  join: [${PEER}, b]\n')).toBe(
    [
      'piko.yaml:2:11: a ${VARIABLE} inside [ ] or { } must be written in quotes',
      '    2 |   join: [${PEER}, b]',
      '      |           ^',
    ].join('\n'),
  )
})

test.each(['[', '{a: ', '- ', '? '])('excessive nesting with %j is rejected', (opening) => {
  expect(messageAbout(opening.repeat(2_000))).toContain('nested more than 50 levels deep')
})

test('an alias bomb is rejected', () => {
  const levels = Array.from('bcdefgh').map((name, index) => {
    const aliases = Array<string>(10).fill(`*${'abcdefg'[index]}`)
    return `${name}: &${name} [${aliases.join(', ')}]`
  })
  expect(messageAbout(`a: &a [x, x, x, x, x, x, x, x, x, x]\n${levels.join('\n')}\n`)).toBe(
    "piko.yaml: the file's aliases expand to more than 20000 values",
  )
})

test(
  'an agent with 5,000 listeners loads, because only aliases count toward the expansion limit',
  { tags: 'slow' },
  () => {
    const listeners = Array.from(
      { length: 5_000 },
      (_, i) => `  - {endpoint_id: e${i}, addr: 3000}`,
    )
    expect(parseYaml(`listeners:\n${listeners.join('\n')}\n`).problems).toEqual([])
  },
)

test('invalid UTF-8 and binary content are rejected', () => {
  expect(messageAbout(Uint8Array.of(0x61, 0x3a, 0x20, 0xff))).toBe(
    'piko.yaml: the file is not UTF-8 text; save it as UTF-8',
  )
  expect(messageAbout('a: b\0c')).toBe('piko.yaml: the file is not a text file; save it as UTF-8')
})

test('a file larger than a megabyte is rejected', () => {
  expect(messageAbout('# x\n'.repeat(300_000))).toBe('piko.yaml: the file is larger than 1 MiB')
})

test('a missing file or a directory is reported', () => {
  const messageOf = (file: string) => {
    try {
      return loadConfig(server, { file })
    } catch (error) {
      return error instanceof ConfigError ? formatDiagnostics(error) : error
    }
  }
  expect(messageOf('missing.yaml')).toBe('missing.yaml: the file cannot be read: no such file')
  expect(messageOf(folder)).toBe(`${folder}: the file cannot be read: it is a directory`)
})

test('no error message reveals a secret', () => {
  expect(cases.filter(({ message }) => message.includes('hunter2'))).toEqual([])
})
