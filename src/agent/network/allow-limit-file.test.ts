import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { LogWatch } from '#test/support/piko/log-watch.ts'
import { settingsFile } from '#test/support/piko/piko.ts'
import { AllowLimitFile } from './allow-limit-file.ts'
import { selectLimits } from './allow-limits.ts'

/** Returns the limit on endpoint 7 of an agent that also has `other`, and the error count. */
function load(listeners) {
  const [path, logger] = [settingsFile(`listeners: ${listeners}`), new LogWatch()]
  let file
  const env = { ID: '7', BOTH: 'a:1,b:2' }
  new AllowLimitFile({ path, env, logger, onLoaded: (loaded) => (file = loaded) }).load()
  const [limit] = selectLimits({ file }, '7', new Set(['7', 'other']))
  return [limit?.allow.join(), logger.count('invalid allow limit entry; it permits nothing')]
}

test.each([
  ['[]', '', 0],
  ['[{ endpoint_id: 7, allow: "a:1, b:2," }]', 'a:1,b:2', 0],
  ['[{ endpoint_id: 7, allow: [a:1] }, { endpoint_id: "7", allow: [b:2] }]', 'a:1,b:2', 0],
  ['[{ endpoint_id: 7 }, { endpoint_id: new, allow: [a:1] }]', '', 1],
  ['[{ endpoint_id: other, allow: [a:1] }, { endpoint_id: new, allow: [b:2] }]', 'b:2', 0],
  ['[{ endpoint_id: "${ID}", allow: "${BOTH}" }, { endpoint_id: x, allow: c:3 }]', 'a:1,b:2', 0],
  ['[{ endpoint_id: 7, allow: "c${UNSET}:3,${UNSET:-a:1,b:2}" }]', 'a:1,b:2', 1],
  ['[{ endpoint_id: 7, allow: [typo, [c:3], "${UNSET}", null, a:1] }]', 'a:1', 3],
  ['[{ endpoint_id: "x${UNSET}", allow: [a:1] }, { allow: [b:2] }, 3]', '', 3],
  ['[', '', 0],
  ['text', '', 0],
])('AllowLimitFile: listeners: %s', (listeners, ...expected) => {
  expect(load(listeners)).toEqual(expected)
})

test.each([
  ['missing', () => {}],
  ['unreadable', (path) => mkdirSync(path)],
  ['empty', (path) => writeFileSync(path, '')],
  ['malformed', (path) => writeFileSync(path, 'listeners: [')],
  ['misspelled', (path) => writeFileSync(path, 'listener: []')],
])('a file that is %s denies everything, unless a limit has loaded before', (_, createUnusable) => {
  const [path, logger] = [settingsFile('listeners: []'), new LogWatch()]
  let limit
  const file = new AllowLimitFile({ path, env: undefined, logger, onLoaded: (l) => (limit = l) })
  const loadAfter = (create) => {
    rmSync(path, { recursive: true, force: true })
    create(path)
    file.load()
    return limit
  }
  expect([loadAfter(createUnusable), loadAfter(createUnusable)]).toEqual([[], []])
  expect(logger.count('allow limit not loaded; every target is denied until it changes')).toBe(2)
  const repair = () => writeFileSync(path, 'listeners: [{ endpoint_id: a, allow: a:1 }]')
  const repaired = [{ endpointId: 'a', allow: ['a:1'] }]
  expect([loadAfter(repair), loadAfter(createUnusable)]).toEqual([repaired, repaired])
})
