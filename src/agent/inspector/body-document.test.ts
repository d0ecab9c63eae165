import { brotliCompressSync, deflateSync, gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { BodyCopy } from './body-copy.ts'
import { toBodyDocument } from './body-document.ts'

async function show(bytes: Buffer, coding = 'identity', isComplete = true) {
  const body = new BodyCopy()
  for (let i = 0; i < bytes.length; i += 7) body.data(bytes.subarray(i, i + 7))
  if (isComplete) body.end([])
  expect(body.bytes.buffer.byteLength).toBeLessThanOrEqual(65_536)
  return toBodyDocument(body, ['Content-Encoding', coding])
}

test.each([
  ['GZIP', gzipSync],
  ['deflate', deflateSync],
  ['br', brotliCompressSync],
])('%s is decoded up to 1 MiB, also when truncated', async (coding, compress) => {
  const text = Array.from({ length: 2_000 }, (_, i) => i).join()
  expect(await show(compress(text), coding)).toMatchObject({ text, truncated: false })
  const large = await show(compress('x'.repeat(2 ** 21)), coding)
  expect([large?.text?.length, large?.truncated]).toEqual([2 ** 20, true])
  const start = compress(text).subarray(0, 1_000)
  expect((await show(start, coding, false))?.text).toMatch(/^0,1,2,/)
  expect((await show(start, coding))?.notes[0]).toMatch(/^Not decoded: invalid/)
})

test.each([
  [10, 'The transfer stopped before the end of the body.'],
  [70_000, 'Only the first 65536 of 70000 bytes were recorded.'],
])('an unfinished body of %i bytes has one explanation', async (size, note) => {
  expect((await show(Buffer.alloc(size, 'x'), '', false)).notes).toEqual([note])
})

test('a body is truncated above 64 KiB, at a character boundary', async () => {
  expect(await show(Buffer.alloc(65_536, 'x'))).toMatchObject({ truncated: false })
  expect(await show(Buffer.from('€'.repeat(30_000)))).toEqual({
    text: '€'.repeat(21_845),
    truncated: true,
    notes: ['Only the first 65536 of 90000 bytes were recorded.'],
  })
})

test('a body in an unsupported encoding is shown as sent', async () => {
  expect(await show(Buffer.of(255), 'zstd')).toMatchObject({
    base64: '/w==',
    notes: ['Not decoded: unsupported Content-Encoding.'],
  })
})
