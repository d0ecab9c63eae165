import { expect, test } from 'vitest'
import { decodeFormFields } from './form-fields.ts'

test.each([
  [
    'a=%C3%A9+b&a=50%',
    [
      ['a', 'é b'],
      ['a', '50%'],
    ],
  ],
  ['{"a":"b=c"}', undefined],
  ['a=&'.repeat(1_001), undefined],
])('decodeFormFields: URL-encoded body %#', (text, fields) => {
  expect(decodeFormFields(Buffer.from(text), 'application/x-www-form-urlencoded')).toEqual(fields)
})

test('decodeFormFields: a multipart form yields its complete parts', async () => {
  const form = new FormData()
  form.append('é', 'a\r\n\r\nb')
  form.append('file', new Blob([Buffer.alloc(200, 255)]), 'a; name=b.png')
  const message = new Response(form)
  const type = message.headers.get('content-type')
  const body = Buffer.from(await message.arrayBuffer())
  const first = ['é', 'a\r\n\r\nb']
  expect(decodeFormFields(body, type)).toEqual([first, ['file', 'a; name=b.png (200 bytes)']])
  expect(decodeFormFields(body.subarray(0, -100), type)).toEqual([first])
})
