import { expect, test } from 'vitest'
import { adminPort } from '#test/support/admin/admin-port.ts'
import { endpoints, presence } from './index.ts'

test('endpoints: follows the pagination cursor to the last page', async () => {
  const pages: Readonly<Record<string, object>> = {
    '/lb/api/v1/endpoints?state=all&limit=1000': { endpoints: [{ id: 'a' }], next: 'a&b' },
    '/lb/api/v1/endpoints?state=all&cursor=a%26b&limit=1000': { endpoints: [{ id: 'b' }] },
  }
  const url = await adminPort((request, response) => {
    response.end(JSON.stringify(pages[request.url as string]))
  })
  const found: string[] = []
  for await (const { id } of endpoints({ url: `${url}/lb/`, state: 'all' })) found.push(id)
  expect(found).toEqual(['a', 'b'])
})

test('endpoints: throws on a truncated response', async () => {
  const url = await adminPort((_request, response) => {
    const begin = '{"endpoints":[]}'
    response.writeHead(200, { 'content-length': 100 }).write(begin, () => response.destroy())
  })
  await expect(endpoints({ url }).next()).rejects.toMatchObject({ code: 'connection-lost' })
})

const respondWith404 = async (error: string) =>
  adminPort((_request, response) => void response.writeHead(404).end(JSON.stringify({ error })))

test("presence: rejects on another server's 404", async () => {
  const url = await respondWith404('Not Found')
  await expect(presence('a', { url })).rejects.toMatchObject({ status: 404 })
})
