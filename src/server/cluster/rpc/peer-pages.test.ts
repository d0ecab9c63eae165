import { expect, test } from 'vitest'
import { defineListCall, listHandler, readList } from './peer-pages.ts'

test.each([10, 5_000])(
  'a list of %i-byte items is read whole, in pages below 4 MiB',
  async (size) => {
    const items = Array.from({ length: 2_500 }, (_, i) => String(i).padEnd(size))
    const listCall = defineListCall('items')
    const handler = listHandler(listCall, () => items)
    const call = async (_nodeId, _call, body) => {
      const page = await handler.run(body)
      expect(JSON.stringify(page).length).toBeLessThan(4 * 1024 * 1024)
      return page
    }
    expect(await readList({ call }, 'n1', listCall)).toEqual(items)
  },
)
