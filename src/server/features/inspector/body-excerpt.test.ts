import { brotliCompressSync, gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { BODY_BYTES_MAX, BodyExcerpt } from './body-excerpt.ts'

function shown(pieces: readonly (string | Uint8Array)[], coding = '') {
  const excerpt = new BodyExcerpt()
  for (const piece of pieces) excerpt.add(Buffer.from(piece))
  return excerpt.shown(['Content-Encoding', coding])
}

test('BodyExcerpt: a body is shown as text, a missing one not at all', () => {
  expect(shown(['{"a":', '"ä"}'])).toEqual({ text: '{"a":"ä"}', truncated: false })
  expect(shown([])).toBeUndefined()
  expect(shown([''])).toBeUndefined()
})

test('BodyExcerpt: keeps 4 KiB, and says that there was more', () => {
  const whole = 'x'.repeat(BODY_BYTES_MAX)
  expect(shown([whole])).toEqual({ text: whole, truncated: false })
  expect(shown([whole, 'y'])).toEqual({ text: whole, truncated: true })
  expect(shown(['y', whole])).toEqual({ text: `y${whole.slice(1)}`, truncated: true })
})

test('BodyExcerpt: a character that is cut does not make a text binary', () => {
  const text = 'x'.repeat(BODY_BYTES_MAX - 1)
  expect(shown([`${text}ä`])).toEqual({ text, truncated: true })
})

test('BodyExcerpt: bytes that are no text are shown as base64', () => {
  expect(shown([Buffer.of(0, 1, 2)])).toEqual({ base64: 'AAEC', truncated: false })
  expect(shown([Buffer.of(0xff)])).toEqual({ base64: '/w==', truncated: false })
})

test('BodyExcerpt: keeps a copy, since buffers are used again', () => {
  const buffer = Buffer.from('first')
  const excerpt = new BodyExcerpt()
  excerpt.add(buffer)
  buffer.fill('x')
  expect(excerpt.shown([])).toMatchObject({ text: 'first' })
})

test('BodyExcerpt: removes the content coding, also of a part', () => {
  const long = Array.from({ length: 3_000 }, (_, i) => `line ${i * 7919}`).join('\n')
  for (const [coding, encode] of [
    ['gzip', gzipSync],
    ['br', brotliCompressSync],
  ] as const) {
    expect(shown([encode('short')], coding)).toEqual({ text: 'short', truncated: false })
    const coded = encode(long)
    expect(coded.length).toBeGreaterThan(BODY_BYTES_MAX)
    expect(shown([coded], coding)).toEqual({
      text: long.slice(0, BODY_BYTES_MAX),
      truncated: true,
    })
  }
})

test('BodyExcerpt: a small body that would become a huge one stays as it is', () => {
  const bomb = gzipSync(Buffer.alloc(3_000_000))
  expect(bomb.length).toBeLessThan(BODY_BYTES_MAX)
  expect(shown([bomb], 'gzip')).toEqual({ base64: bomb.toString('base64'), truncated: false })
  expect(shown(['not gzip'], 'gzip')).toEqual({ text: 'not gzip', truncated: false })
})
