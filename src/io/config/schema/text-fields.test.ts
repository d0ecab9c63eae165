import { expect, test } from 'vitest'
import { choice } from './text-fields.ts'

const help = 'A choice.'

test('choice: on and off can be written as true and false, as Helm renders them', () => {
  const field = choice(['auto', 'on', 'off'], { help })
  const read = (written: string) => field.parse(written, 'mode')
  expect(['on', 'true', 'Off', 'false'].map(read)).toEqual(
    ['on', 'on', 'off', 'off'].map((value) => ({ value })),
  )
  const all = ['auto', 'on', 'off', true, false]
  expect(field.json).toEqual({ type: ['string', 'boolean'], enum: all })
  const other = choice(['direct', 'off'], { help })
  expect(other.parse('true', 'mode')).toEqual({ refused: 'unsupported mode: true' })
  expect(choice(['a', 'b'], { help }).json).toEqual({ type: 'string', enum: ['a', 'b'] })
})
