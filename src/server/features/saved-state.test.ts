import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { LogWatch } from '#test/support/piko/log-watch.ts'
import { SavedState } from './saved-state.ts'

test('SavedState: logs failures and retries a failed save', async () => {
  const stateDir = await mkdtemp(join(tmpdir(), 'piko-state-'))
  onTestFinished(async () => rm(stateDir, { recursive: true }))
  const logger = new LogWatch()
  const options = { stateDir, name: 'a.json', getContent: () => ({ count: 1 }), logger }
  await writeFile(join(stateDir, 'a.json'), '{')
  // A folder in the place of the next version refuses the write, also to root.
  await mkdir(join(stateDir, 'a.json.new'))
  const [state, next] = [new SavedState(options), new SavedState(options)]
  expect(await state.load()).toEqual({})
  state.markChanged()
  await logger.logged('failed to save the state file; retrying')
  await rm(join(stateDir, 'a.json.new'), { recursive: true })
  await state.close()
  expect(await next.load()).toEqual({ count: 1 })
  await next.close()
  expect(logger.messages).toEqual([
    'failed to read the state file',
    'failed to save the state file; retrying',
  ])
})
