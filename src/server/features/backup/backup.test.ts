import { expect, test } from 'vitest'
import { backup } from './backup.ts'

test('backup: a node rejects exports and imports until it has joined the cluster', async () => {
  const { featureComponents, operations } = backup.build(
    { records: { all: () => [], subscribe: () => {} } },
    {},
  )
  const [exportRecords, importRecords] = operations
  expect(await exportRecords.respond({ body: {} })).toMatchObject({ status: 503 })
  expect(await importRecords.respond({ body: { records: [] } })).toMatchObject({ status: 503 })
  await featureComponents.start()
  expect(await exportRecords.respond({ body: {} })).toEqual({ records: [] })
})
