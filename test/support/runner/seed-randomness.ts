import { relative } from 'node:path'
import fc from 'fast-check'
import { beforeEach, expect } from 'vitest'
import { restartRandom, SEED, testRandom } from './seed.ts'

// Before each test file: fast-check and Math.random follow the seed of the run, also in the code
// under test. Programs that a test starts and node:crypto do not.

fc.configureGlobal({ seed: SEED })
Math.random = testRandom
restartRandom(relative(process.cwd(), expect.getState().testPath ?? ''))
beforeEach(({ task }) => restartRandom(task.id))
