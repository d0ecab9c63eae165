import { execFileSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { describeError } from '#std/errors.ts'
import { MASK } from '#std/mask-url.ts'
import { runHook } from './run-hook.ts'

const shell = (script: string, args: string[] = [], { signal } = new AbortController()) =>
  runHook('/bin/sh', ['-c', script, 'hook', ...args], signal).catch(describeError)

test('runHook: passes arguments verbatim and reports the tail of stderr on failure', async () => {
  expect(await shell('echo "$1" >&2; exit 3', ['$(id) *'])).toMatch(/exit code 3: \$\(id\) \*$/)
  expect(await shell('yes | head -c 1000000 >&2; echo end >&2; exit 1')).toMatch(/^.{0,400}y end$/)
  expect(await shell('echo fine >&2')).toBeUndefined()
})

test("runHook: hides Piko's environment variables from the hook and masks secrets in its output", async () => {
  onTestFinished(() => void vi.unstubAllEnvs())
  vi.stubEnv('PIKO_CLUSTER_SECRET', 'of-the-cluster')
  vi.stubEnv('DNS_API_TOKEN', 'of-the-provider')
  const said = await shell('echo "<$PIKO_CLUSTER_SECRET> <$DNS_API_TOKEN>" >&2; exit 1')
  expect(said).toContain(`: <> <${MASK}>`)
})

test('runHook: names a missing program in the error and does not search PATH', async () => {
  const error = await runHook('true', [], new AbortController().signal).catch(describeError)
  expect(error).toMatch(/^cannot run the hook true: .*ENOENT/)
})

test('runHook: aborting kills the hook and its children', async () => {
  const pipe = join(mkdtempSync(join(tmpdir(), 'piko-hook-')), 'pipe')
  execFileSync('mkfifo', [pipe])
  const stop = new AbortController()
  const ended = shell('sleep 300 >"$1" & wait', [pipe], stop)
  const ofChild = await open(pipe)
  onTestFinished(async () => ofChild.close())
  stop.abort()
  expect(await ended).toContain('aborted')
  // The pipe ends with the child.
  expect(await ofChild.readFile('utf8')).toBe('')
})
