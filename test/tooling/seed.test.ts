import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { readSeed } from '../support/runner/seed.ts'

const atImport = Math.random()

// The other tests run this file again, and make these two fail.
test.each(['first', 'second'])('seed: the %s test gets its own random number sequence', (name) => {
  const drawn = [atImport, Math.random(), ...fc.sample(fc.double(), 3)]
  expect(drawn[1]).not.toBe(atImport)
  if (process.env['PIKO_SHOW_DRAWN'] !== undefined) throw new Error(`${name}: ${drawn.join(' ')}`)
})

async function failedRun(pattern: string, seed: string | undefined) {
  const args = [
    'node_modules/vitest/vitest.mjs',
    'run',
    '--project=unit',
    'test/tooling/seed.test.ts',
  ]
  const env = { ...process.env, NO_COLOR: '1', PIKO_SHOW_DRAWN: '1', PIKO_SEED: seed }
  const run = promisify(execFile)(process.execPath, [...args, '-t', pattern], { env })
  const { stdout, stderr } = await run.catch((error) => error)
  return {
    seed: /PIKO_SEED=(\d+) npx vitest run test\/tooling\/seed\.test\.ts/.exec(stdout)?.[1],
    drawn: /Error: second: (.+)/.exec(stderr)?.[1],
  }
}

test(
  'seed: a failed run prints a seed that reproduces a test, even when the test runs alone',
  { tags: 'slow' },
  async () => {
    const fresh = await failedRun('its own random number', undefined)
    expect(fresh).toEqual({ seed: expect.any(String), drawn: expect.any(String) })
    const [again, other] = await Promise.all([
      failedRun('the second test', fresh.seed),
      failedRun('the second test', String(Number(fresh.seed) ^ 1)),
    ])
    expect(again).toEqual(fresh)
    expect(other.drawn).not.toBe(fresh.drawn)
  },
)

test.each(['', 'abc', '-1', '1.5', '2147483648'])(
  'seed: rejects the invalid PIKO_SEED "%s"',
  (text) => {
    expect(() => readSeed(text)).toThrow('PIKO_SEED takes a whole number below 2147483648')
  },
)
