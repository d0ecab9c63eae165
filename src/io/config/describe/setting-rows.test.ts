import { expect, test } from 'vitest'
import { loadCommand } from '../read/load-config.ts'
import { duration, integer } from '../schema/number-fields.ts'
import { section } from '../schema/section.ts'
import { secret } from '../schema/text-fields.ts'
import { settingRows } from './setting-rows.ts'

const root = section({
  port: integer({ default: 8_000, help: 'The port.' }),
  timeoutMs: duration({ default: '1s', reload: true, help: 'The limit.' }),
  token: secret({ help: 'The key.' }),
})

const load = (...argv: string[]) => loadCommand({ root, flags: section({}), argv, env: {} })

test('settingRows: each value reports its source, and secrets are masked', () => {
  const start = load('--port=9', '--token=s3cret')
  expect([...settingRows(root, start, start)]).toEqual([
    { name: 'port', value: 9, source: 'flag', reloads: false, needsRestart: false },
    { name: 'timeout', value: '1s', source: 'default', reloads: true, needsRestart: false },
    { name: 'token', value: '***', source: 'flag', reloads: false, needsRestart: false },
  ])
})

test('settingRows: after a reload, settings that need a restart keep their values', () => {
  const rows = settingRows(root, load(), load('--port=9', '--timeout=2s'))
  expect([...rows].slice(0, 2)).toEqual([
    { name: 'port', value: 8_000, source: 'default', reloads: false, needsRestart: true },
    { name: 'timeout', value: '2s', source: 'flag', reloads: true, needsRestart: false },
  ])
})
