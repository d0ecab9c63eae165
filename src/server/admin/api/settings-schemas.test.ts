import { expect, test } from 'vitest'
import { withFileVariant, path } from '#io/config/schema/file-fields.ts'
import { bytes, duration, flag } from '#io/config/schema/number-fields.ts'
import { list, section } from '#io/config/schema/section.ts'
import { choice, text } from '#io/config/schema/text-fields.ts'
import { buildObjectSchema } from './schema.ts'
import { settingsToSchemas } from './settings-schemas.ts'

const help = 'Help.'

test('settingsToSchemas: each setting keeps its YAML name, type and help text', () => {
  const settings = section({
    id: text({ help, required: true }),
    leewayMs: duration({ help, default: '0' }),
    bytesPerSecond: bytes({ help }),
    strict: flag({ help }),
    modes: list({ help, of: choice(['a', 'b'], { help }) }),
  })
  expect(buildObjectSchema(settingsToSchemas(settings))).toMatchObject({
    required: ['id'],
    properties: {
      id: { type: 'string', description: help },
      leeway: { type: 'string' },
      bytes_per_second: { type: 'integer', minimum: 0 },
      strict: { type: 'boolean' },
      modes: { type: 'array', items: { enum: ['a', 'b'] } },
    },
  })
})

test('settingsToSchemas: omits file paths, nested sections and excluded settings', () => {
  const settings = section({
    ...withFileVariant('key', text({ help })),
    rootCas: path({ help }),
    inner: section({ name: text({ help }) }),
    adminScope: text({ help }),
  })
  expect(Object.keys(settingsToSchemas(settings, ['admin_scope']))).toEqual(['key'])
})
