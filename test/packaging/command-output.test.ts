import { execFile } from 'node:child_process'
import { existsSync, mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { BUNDLE } from '../support/piko/running-program.ts'

/** The output of commands in the pipes of a shell, which hold 64 KiB. */

const LISTENERS = 500

/** Runs `piko config check` on a long file; its exit code is the last line of `stderr`. */
async function checkInto(redirection: string, setup = ':') {
  const cwd = mkdtempSync(join(tmpdir(), 'piko-output-'))
  const file = join(cwd, 'agent.yaml')
  const listeners = Array.from({ length: LISTENERS }, (_, i) => ({
    endpoint_id: `e${i}`,
    addr: 3000,
  }))
  writeFileSync(file, JSON.stringify({ listeners }, undefined, 1))
  const script = `${setup}; exec 3>&2; { "$@"; echo "exit $?" >&3; } ${redirection}`
  const command = [process.execPath, resolve(BUNDLE), 'config', 'check', 'agent', file]
  return promisify(execFile)('sh', ['-c', script, 'sh', ...command], { cwd })
}

/** The shell reads a byte at a time, so the pipe is full when the command is done. */
const SLOW_READER = `| while IFS= read -r line; do printf '%s\\n' "$line"; done`

test('long output is not truncated when piped to a slow reader', async () => {
  const { stdout, stderr } = await checkInto(SLOW_READER)
  expect(stdout.length).toBeGreaterThan(2 * 65_536)
  expect(stdout).toMatch(/\ngrace_period: 1m\n$/)
  expect(stderr).toBe('exit 0\n')
})

test('a pipe that the reader closes early is not an error', async () => {
  expect(await checkInto('| head -n 1')).toEqual({
    stdout: '# piko agent start\n',
    stderr: 'exit 0\n',
  })
})

test.runIf(existsSync('/dev/full'))(
  'failing to write output to a full disk is an error',
  async () => {
    const { stderr } = await checkInto('> /dev/full')
    expect(stderr).toMatch(/^piko: failed to write output: .*ENOSPC.*\nexit 1\n$/)
  },
)

test('output that only partly fits in its file is an error', async () => {
  const { stderr } = await checkInto('> output', 'ulimit -f 1')
  expect(stderr).toMatch(/^piko: failed to write output: .*EFBIG.*\nexit 1\n$/)
})
