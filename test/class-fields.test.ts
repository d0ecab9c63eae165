import { expect, test } from 'vitest'
import { declareReadonlyFields } from '../scripts/class-fields.ts'

test.each([
  'readonly name: string',
  'private readonly sizes: Map<string, number[]>',
  'protected readonly onClose: (code: number) => void',
])('marks a read-only field without an initializer: %s', (field) => {
  expect(declareReadonlyFields(`export class A extends B {\n\n  ${field}\n}\n`)).toBe(
    `export class A extends B {\n\n  declare ${field}\n}\n`,
  )
})

test.each([
  'class A {\n  count: number\n}',
  'class A {\n  readonly count: number = 1\n}',
  'class A {\n  readonly run: () => void = () => {}\n}',
  'class A {\n  readonly sizes: Map<\n    string,\n    number\n  > = new Map()\n}',
  'class A {\n  static readonly count: number\n}',
  'class A {\n  run(options: {\n    readonly count: number\n  }) {}\n}',
  'class A {}\ninterface B {\n  readonly count: number\n}',
  'class A {\n  run() {}\n}\ninterface B {\n  readonly count: number\n}',
])('leaves other declarations unchanged: %j', (source) => {
  expect(declareReadonlyFields(source)).toBe(source)
})
