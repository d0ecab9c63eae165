import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { rpcFacts } from '../releases/rpc-facts.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** Which changes to an RPC make public-surface.test.ts fail. */

const IMPORTS = `
  import { shapeValidator } from '../std/shape.ts'
  import { type Calls, createCallHandler, defineCall } from './cluster/rpc/call.ts'
  declare const calls: Calls`

const RELEASED = `
  interface Rejection { status: 401 | 409; fields?: Record<string, string> }
  const CALL = defineCall<{ hops?: number; items: readonly unknown[] }, Rejection | unknown[]>({
    name: 'enroll',
    parse: shapeValidator({ hops: 'integer?', items: 'list' }),
    merge: 'primary',
  })
  calls.call('n1', CALL, { items: [{ sent: true }] })
  createCallHandler(CALL, async () => [{ returned: true }])`

/** The old text, the new text, and one of the facts that the change removes. */
const BREAKING = [
  ["'enroll'", "'register'", 'request $.hops number'],
  ['fields?', 'headers?', 'reply $.fields.* string'],
  ['string>', 'string[]>', 'reply $.fields.* string'],
  ['409', '429', 'reply $.status takes 409'],
  ['status:', 'status?:', 'reply $ requires {status}'],
  ['fields?', 'fields', 'reply $ requires {status}'],
  ['hops?', 'added: string; hops?', 'request $ requires {items}'],
  ['integer?', 'integer', 'request $ requires {items}'],
  ['sent', 'renamed', 'request $.items[].sent boolean'],
  ['returned', 'renamed', 'reply $[].returned boolean'],
]

const COMPATIBLE = [
  ['Rejection', 'Refusal'],
  ['CALL', 'ENROLL_CALL'],
  ['hops?', 'added?: string; hops?'],
  ['fields?', 'added: string | undefined; fields?'],
]

function readFacts(source: string): string[] {
  const folder = makeStateDir()
  for (const path of ['package.json', 'src/std/shape.ts', 'src/server/cluster/rpc/call.ts'])
    cpSync(path, join(folder, path))
  writeFileSync(join(folder, 'src/server/feature.ts'), `${IMPORTS}\n${source}`)
  return rpcFacts({ folder })
}

test('a change to an RPC removes a fact only if it is incompatible', () => {
  // Each version is a block with a numbered RPC name, because every compilation takes CPU time.
  const changes = [...BREAKING, ...COMPATIBLE]
  const blocks = changes.map(
    ([before, after], index) =>
      `{${RELEASED.replaceAll(before, after).replace("'enroll'", `'enroll${index}'`)}}`,
  )
  const facts = readFacts([RELEASED, ...blocks].join('\n'))
  const released = facts.flatMap((fact) => /^rpc enroll (.*)/.exec(fact)?.[1] ?? [])
  for (const [index, [before, after, expected]] of changes.entries()) {
    const removed = released.filter((fact) => !facts.includes(`rpc enroll${index} ${fact}`))
    expect([before, after, removed]).toEqual([
      before,
      after,
      expected ? expect.arrayContaining([expected]) : [],
    ])
  }
})

test.each([
  [RELEASED.replace("'enroll'", 'String(1)'), 'must be a constant string'],
  ["createCallHandler({ name: 'a' }, () => 1)", 'define the RPC with defineCall'],
])('an RPC that cannot be read is an error (%#)', (source, message) => {
  expect(() => readFacts(source)).toThrow(new RegExp(`^src/server/feature.ts:\\d+: .*${message}`))
})
