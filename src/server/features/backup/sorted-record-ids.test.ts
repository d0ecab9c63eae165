import fc from 'fast-check'
import { expect, test } from 'vitest'
import { formatRecordId } from '../../state/records/store/record.ts'
import { SortedRecordIds } from './sorted-record-ids.ts'

const id = fc.record({
  kind: fc.constantFrom('agent', 'agent!', 'agent-sighting', 'block'),
  key: fc.string({
    unit: fc.constantFrom('a', ' ', '\n', '\0', '\uFFFF', '\u{1F600}'),
    minLength: 1,
  }),
})

test('SortedRecordIds: iterating from any cursor yields IDs in the same order as sorting the formatted IDs', () => {
  const ids = fc.array(id, { maxLength: 2_000, size: 'max' })
  const cursor = fc.oneof(id.map(formatRecordId), fc.constantFrom('', 'agent', 'b', 'z'))
  const property = fc.property(ids, cursor, (added, other) => {
    const order = new SortedRecordIds()
    for (const one of [...added, ...added]) order.add(one)
    const sorted = [...new Set(added.map(formatRecordId))].toSorted()
    for (const after of ['', other, ...sorted.filter((_, at) => at % 256 === 255)]) {
      expect(Array.from(order.iterateAfter(after), formatRecordId)).toEqual(
        sorted.filter((one) => one > after),
      )
    }
  })
  fc.assert(property, { numRuns: 15 })
})
