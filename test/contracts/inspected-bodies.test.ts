import { deflateSync, gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { BodyCopy } from '#agent/inspector/body-copy.ts'
import { toBodyDocument } from '#agent/inspector/body-document.ts'
import { BodyExcerpt } from '#server/features/inspector/capture-recorder.ts'

/** Returns how the agent's inspector and the server's captures show the same complete body. */
async function show(content: string | Buffer, ...codings: string[]) {
  const headers = codings.flatMap((coding) => ['Content-Encoding', coding])
  const [copy, excerpt] = [new BodyCopy(), new BodyExcerpt()]
  copy.data(Buffer.from(content))
  copy.end([])
  excerpt.add(Buffer.from(content))
  return { agent: await toBodyDocument(copy, headers), server: excerpt.toDocument(headers) }
}

test.each([
  ['x-gzip', gzipSync, ['x-gzip']],
  ['identity in a list', gzipSync, ['identity, GZIP']],
  ['a list in two headers', gzipSync, ['identity', 'gzip']],
  ['gzip labelled as deflate', gzipSync, ['deflate']],
  ['deflate labelled as gzip', deflateSync, ['gzip']],
])('both inspectors decode %s', async (_name, compress, codings) => {
  const body = { text: 'hello', truncated: false }
  expect(await show(compress('hello'), ...codings)).toMatchObject({ agent: body, server: body })
})

test('neither inspector drops an incomplete character at the end of a complete body', async () => {
  const body = { base64: 'YcM=', truncated: false }
  expect(await show(Buffer.of(0x61, 0xc3))).toMatchObject({ agent: body, server: body })
})

test('the agent shows UTF-8 exactly, and the server only printable text', async () => {
  expect(await show('\x1b[1m')).toMatchObject({
    agent: { text: '\x1b[1m' },
    server: { base64: 'G1sxbQ==' },
  })
  expect(await show('\ufeff{}')).toMatchObject({
    agent: { text: '\ufeff{}' },
    server: { text: '{}' },
  })
  expect(await show('\0')).toMatchObject({ agent: { base64: 'AA==' }, server: { base64: 'AA==' } })
})

test('only the agent knows that a body is complete, and reports missing gzip data', async () => {
  expect(await show(gzipSync('hello').subarray(0, -8), 'gzip')).toMatchObject({
    agent: { notes: ['Not decoded: invalid gzip data.'] },
    server: { text: 'hello' },
  })
})

test('the agent shows the start of a decompression bomb, and the server its raw bytes', async () => {
  const bomb = gzipSync('x'.repeat(2 ** 21))
  const { agent, server } = await show(bomb, 'gzip')
  expect([agent.text.length, server.base64]).toEqual([2 ** 20, bomb.toString('base64')])
})
