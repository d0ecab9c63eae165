import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { getEffectiveSettings } from './changed-settings.ts'
import { ConfigReload, type ReloadOutcome } from './config-reload.ts'
import { withFileVariant } from '../schema/file-fields.ts'
import { loadCommand } from '../read/load-config.ts'
import { duration, integer } from '../schema/number-fields.ts'
import { type ConfigOf, items, section } from '../schema/section.ts'
import { choice, secret, text } from '../schema/text-fields.ts'

const help = 'Explained elsewhere.'

const root = section({
  log: section({ level: choice(['info', 'warn'], { help }) }, { reload: true }),
  proxy: section({
    port: integer({ help, default: 1 }),
    timeoutMs: duration({ help, reload: true }),
    headMax: integer({ help, default: 8, reload: 'workers' }),
  }),
  listeners: items(section({ id: text({ help }) }), { help, reload: true }),
  ...withFileVariant('joinKey', secret({ help, mayBeErased: true })),
  ...withFileVariant('token', secret({ help, reload: true })),
})

type Config = ConfigOf<typeof root>

/** A program with a configuration file, which records the configurations it receives. */
function running(yaml: string, take: (config: Config) => void = () => {}, hasWorkers = false) {
  const folder = mkdtempSync(join(tmpdir(), 'piko-reload-'))
  const write = (name: string, content: string) => writeFileSync(join(folder, name), content)
  write('token', 'one\n')
  write('piko.yaml', yaml.replaceAll('FOLDER', folder))
  const argv = ['--config.path', join(folder, 'piko.yaml')]
  const load = () => loadCommand({ root, flags: section({}), argv, env: {} })
  const logger = new RecordingLogger()
  const taken: Config[] = []
  const outcomes: ReloadOutcome[] = []
  let wake: () => void = () => {}
  const target = {
    reload(config: Config) {
      take(config)
      taken.push(config)
      wake()
    },
  }
  const { config, files, valueSources } = load()
  const reload = new ConfigReload({ root, config, files, valueSources, load }, target, {
    logger,
    hasWorkers,
    report: (outcome) => outcomes.push(outcome),
  })
  onTestFinished(() => {
    reload.close()
    rmSync(folder, { recursive: true })
  })
  const takes = async () => new Promise<void>((resolve) => (wake = resolve))
  return { write, reload, logger, taken, takes, folder, outcomes, config }
}

test('a changed file is applied, and the changed settings are logged', async () => {
  const { write, reload, logger, taken, outcomes } = running('proxy: { timeout: 1s }\n')
  write('piko.yaml', 'proxy: { timeout: 2s }\nlog: { level: warn }\nlisteners: [{ id: a }]\n')
  await reload.reload({ signal: 'SIGHUP' })
  expect(taken).toMatchObject([{ proxy: { timeoutMs: 2_000 }, listeners: [{ id: 'a' }] }])
  expect(logger.entries).toMatchObject([
    {
      message: 'configuration reloaded',
      fields: { signal: 'SIGHUP', settings: ['log.level', 'proxy.timeout', 'listeners'] },
    },
  ])
  expect(outcomes).toEqual([{ settings: ['log.level', 'proxy.timeout', 'listeners'] }])
})

test('a changed port needs a restart, and an erased join key does not', async () => {
  const { write, reload } = running('join_key_file: FOLDER/token\n')
  for (const port of [2, 1]) {
    write('piko.yaml', `proxy: { port: ${port} }\n`)
    await reload.reload({})
    expect(reload.needsRestart).toBe(port === 2)
  }
})

test('changing the file triggers a reload without a signal', async () => {
  const { write, takes, taken } = running('log: { level: info }\n')
  const next = takes()
  write('piko.yaml', 'log: { level: warn }\n')
  await next
  expect(taken[0]?.log.level).toBe('warn')
})

test('files referenced by settings are watched, including newly referenced ones', async () => {
  const { write, takes, taken, folder, reload } = running('log: { level: info }\n')
  write('piko.yaml', `token_file: ${folder}/token\n`)
  await reload.reload({})
  const next = takes()
  write('token', 'two\n')
  await next
  expect(taken.at(-1)?.token.reveal()).toBe('two')
})

test('a warning lists the changed settings that need a restart, until the changes are reverted', async () => {
  const { write, reload, logger } = running('proxy: { port: 1 }\n')
  const warnings = () =>
    logger.entries.flatMap(({ level, fields }) => (level === 'warn' ? [fields['settings']] : []))
  write('piko.yaml', 'proxy: { port: 2 }\n')
  await reload.reload({})
  await reload.reload({})
  expect(logger.entries.at(-1)?.message).toMatch(/^these settings need a restart/)
  expect(warnings()).toEqual([['proxy.port'], ['proxy.port']])
  write('piko.yaml', 'proxy: { port: 1 }\n')
  await reload.reload({})
  expect(warnings().length).toBe(2)
})

test('settings that workers read at startup can be reloaded without a full restart if workers are enabled', async () => {
  const changed = 'proxy: { timeout: 2s, head_max: 9, port: 2 }\n'
  const entriesWith = async (hasWorkers: boolean) => {
    const { write, reload, logger, outcomes } = running(
      'proxy: { port: 1 }\n',
      undefined,
      hasWorkers,
    )
    write('piko.yaml', changed)
    await reload.reload({})
    return { outcomes, fields: logger.entries.map(({ fields }) => fields) }
  }
  expect(await entriesWith(true)).toEqual({
    outcomes: [{ settings: ['proxy.timeout', 'proxy.head_max'] }],
    fields: [
      { settings: ['proxy.timeout'], 'by-new-workers': ['proxy.head_max'] },
      { settings: ['proxy.port'] },
    ],
  })
  expect(await entriesWith(false)).toEqual({
    outcomes: [{ settings: ['proxy.timeout'] }],
    fields: [{ settings: ['proxy.timeout'] }, { settings: ['proxy.port', 'proxy.head_max'] }],
  })
})

test('getEffectiveSettings: settings that need a restart keep their startup values', async () => {
  const load = (yaml: string) => running(yaml).config
  const [start, last] = [
    load('proxy: { port: 1, timeout: 1s, head_max: 1 }\n'),
    load('proxy: { port: 2, timeout: 2s, head_max: 2 }\nlog: { level: warn }\n'),
  ]
  expect(getEffectiveSettings(root, start, last, false)).toMatchObject({
    proxy: { port: 1, timeoutMs: 2_000, headMax: 1 },
    log: { level: 'warn' },
  })
  expect(getEffectiveSettings(root, start, last, true).proxy).toMatchObject({ port: 1, headMax: 2 })
})

test('reloading an invalid file keeps the current configuration and logs every error', async () => {
  const { write, reload, logger, taken, folder, outcomes } = running('proxy: { timeout: 1s }\n')
  write('piko.yaml', 'proxy:\n  timout: 2s\n  port: many\ntoken: hunter2\nx: [hunter2]\n')
  await reload.reload({ signal: 'SIGHUP' })
  expect(taken).toEqual([])
  expect(logger.entries.map(({ level, message, fields }) => ({ level, message, fields }))).toEqual([
    {
      level: 'error',
      message: 'configuration problem',
      fields: {
        at: `${folder}/piko.yaml:2:3`,
        problem: 'proxy: unknown key "timout"',
        'did-you-mean': 'timeout',
      },
    },
    {
      level: 'error',
      message: 'configuration problem',
      fields: {
        at: `${folder}/piko.yaml:3:9`,
        problem: 'proxy: port is not a whole number',
        allowed: 'a whole number',
      },
    },
    expect.objectContaining({ message: 'configuration problem' }),
    {
      level: 'error',
      message: 'configuration not reloaded; the old one stays in effect',
      fields: { signal: 'SIGHUP', reason: 'the configuration is invalid' },
    },
  ])
  expect(outcomes).toEqual([{ reason: 'the configuration is invalid' }])
  expect(JSON.stringify(logger.entries)).not.toContain('hunter2')
})

test('if applying a reloaded configuration fails, the old configuration stays active until the next reload', async () => {
  let refuses = true
  const { write, reload, logger, taken } = running('proxy: { timeout: 1s }\n', () => {
    if (refuses) throw new Error('the key does not fit')
  })
  write('piko.yaml', 'proxy: { timeout: 2s }\n')
  await reload.reload({})
  expect(logger.entries.at(-1)).toMatchObject({
    level: 'error',
    fields: { reason: 'the key does not fit' },
  })
  refuses = false
  await reload.reload({})
  expect(taken.length).toBe(1)
  expect(logger.entries.at(-1)).toMatchObject({ fields: { settings: ['proxy.timeout'] } })
})

test('a changed secret is detected but not logged', async () => {
  const { write, reload, logger } = running('token: hunter1\n')
  write('piko.yaml', 'token: hunter2\n')
  await reload.reload({})
  expect(logger.entries[0]?.fields['settings']).toEqual(['token'])
  expect(JSON.stringify(logger.entries)).not.toContain('hunter')
})
