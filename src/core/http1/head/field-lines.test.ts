import fc from 'fast-check'
import { expect, test } from 'vitest'
import { formatFieldLines, ReceivedLines } from './field-lines.ts'
import { parseResponseHead } from './head-parser.ts'

const parse = (lines) => parseResponseHead(`HTTP/1.1 200 OK\r\n${lines}`)

const name = fc.constantFrom('a', 'A', 'bb', 'Host')
const value = fc.constantFrom('', 'x', 'y', 'x y', 'a: x', 'é')
const blanks = fc.oneof(
  { weight: 20, arbitrary: fc.constant([' ', '']) },
  fc.tuple(fc.constantFrom('', ' ', '\t', '  '), fc.constantFrom('', ' ', '\t ')),
)
const line = fc.record({
  name,
  value,
  blanks,
  isKept: fc.boolean(),
  added: fc.array(fc.tuple(name, value), { maxLength: 1 }),
})

test('ReceivedLines: reusing received header lines produces the same output as formatting them from scratch', () => {
  fc.assert(
    fc.property(fc.array(line), fc.boolean(), (lines, hasLastEnd) => {
      const text = lines.map((l) => `${l.name}:${l.blanks[0]}${l.value}${l.blanks[1]}\r\n`).join('')
      const head = parse(hasLastEnd ? text : text.slice(0, -2))
      const sent = lines.flatMap((l) => [...l.added.flat(), ...(l.isKept ? [l.name, l.value] : [])])
      expect(formatFieldLines(sent, head.lines)).toBe(formatFieldLines(sent))
    }),
    { numRuns: 2_000 },
  )
})

test('ReceivedLines: formats only the headers that were added after parsing', () => {
  // The text differs from the fields, which shows the source of each line.
  const fields = ['a', '1', 'b', '2', 'c', '3', 'd', '4']
  const lines = new ReceivedLines('A: 1\r\nB: 2\r\nC: 3\r\nD: 4\r\n', 0, fields)
  expect(formatFieldLines(['a', '1', 'x', '0', 'd', '4'], lines)).toBe('A: 1\r\nx: 0\r\nD: 4\r\n')
})

test('ReceivedLines: a header mutated in place is reformatted and revalidated', () => {
  const { headers, lines } = parse('a: 123\r\n')
  headers[1] = '456'
  expect(formatFieldLines(headers, lines)).toBe('a: 456\r\n')
  headers[1] = '\r\nb'
  expect(() => formatFieldLines(headers, lines)).toThrow('control characters')
})
