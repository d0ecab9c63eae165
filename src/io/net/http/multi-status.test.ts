import { expect, test } from 'vitest'
import { MultiStatusRewriter } from './multi-status.ts'

function rewrite(...chunks) {
  const head = { status: 207, headers: [] }
  const rewriter = MultiStatusRewriter.forResponse(head, { kind: 'chunked' }, (path) => `/p${path}`)
  return String(Buffer.concat([...chunks.map((chunk) => rewriter.push(chunk)), rewriter.end()]))
}

const listing = (prefix) =>
  `<D:href>${prefix}/é&amp;</D:href><href xmlns="DAV:">\n http://a${prefix}/</href>` +
  '<D:href>urn:uuid:1</D:href><name>/x</name>\n'

test('rewrites the paths in href elements wherever the body is split', () => {
  const body = Buffer.from(listing(''))
  for (let i = 0; i <= body.length; i++)
    expect(rewrite(body.subarray(0, i), body.subarray(i))).toBe(listing('/p'))
})

test('passes on an element that is too long to buffer', () => {
  const chunks = [`<href>/${'a'.repeat(20_000)}`, 'a', '</href>']
  expect(rewrite(...chunks.map((text) => Buffer.from(text)))).toBe(chunks.join(''))
})
