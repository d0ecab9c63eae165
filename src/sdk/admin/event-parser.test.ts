import fc from 'fast-check'
import { expect, test } from 'vitest'
import { EventParser } from './event-parser.ts'

const STREAM = ':\n\nid: 7\nevent: node.left\ndata: {"a":\ndata: 1}\n\nid: 8\n\ndata:x\r\n\r\n:\n\n'

const EVENTS = [
  { id: '7', type: 'node.left', data: '{"a":\n1}' },
  { id: '8', type: 'message', data: '' },
  { id: undefined, type: 'message', data: 'x' },
]

test('EventParser: parses IDs, types and data, and skips comments', () => {
  expect(new EventParser().read(STREAM)).toEqual(EVENTS)
})

test('EventParser: reassembles an event that arrives in several chunks', () => {
  const parser = new EventParser()
  expect(Array.from(STREAM).flatMap((piece) => parser.read(piece))).toEqual(EVENTS)
})

test('EventParser: gives the same result wherever the input is split', () => {
  const cuts = fc.array(fc.nat(STREAM.length), { maxLength: 8 })
  fc.assert(
    fc.property(cuts, (places) => {
      const parser = new EventParser()
      const ends = [...places.sort((a, b) => a - b), STREAM.length]
      const pieces = ends.map((end, index) => STREAM.slice(ends[index - 1] ?? 0, end))
      expect(pieces.flatMap((piece) => parser.read(piece))).toEqual(EVENTS)
    }),
  )
})

test('EventParser: ignores a block that has a type but no data or ID', () => {
  expect(new EventParser().read('event: none\n\n')).toEqual([])
})

test('EventParser: limits the memory used by an unterminated event', () => {
  const parser = new EventParser()
  const mebibyte = 'x'.repeat(1024 * 1024)
  for (let i = 0; i < 4; i++) expect(parser.read(mebibyte)).toEqual([])
  expect(() => parser.read('x')).toThrow('exceeds the size limit')
})
