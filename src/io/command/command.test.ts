import { expect, test } from 'vitest'
import { secret, text, url } from '../config/schema/text-fields.ts'
import { section } from '../config/schema/section.ts'
import { maskCommandLine } from './command.ts'

const help = 'Explained elsewhere.'
const root = section({
  token: secret({ help }),
  name: text({ help }),
  proxyUrl: url({ help }),
})

test.each([
  ['--token hunter2 --name a', 'piko agent http --token *** --name a'],
  ['e 3000 --token=hunter2', 'piko agent http e 3000 --token=***'],
  ['--proxy-url http://me:hunter2@proxy', 'piko agent http --proxy-url http://me:***@proxy'],
  ['--name a --token', undefined],
  ['--name hunter', undefined],
])('the arguments %j appear in the process title as %j', (line, shown) => {
  expect(maskCommandLine(['agent', 'http'], line.split(' '), [root])).toBe(shown)
})
