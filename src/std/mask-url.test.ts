import { expect, test } from 'vitest'
import { maskUrl, maskUrls } from './mask-url.ts'

test.each([
  ['http://me:hunter2@proxy:3128/a', 'http://me:***@proxy:3128/a'],
  ['http://me:hun@ter2@proxy', 'http://me:***@proxy'],
  ['http://me:hun/ter2@proxy', 'http://me:***@proxy'],
  ['http://me:12/34@proxy', 'http://me:***@proxy'],
  ['http://me:hun ter2@proxy', 'http://me:***@proxy'],
  ['http://me:hun#ter2@proxy', 'http://me:***'],
  ['http://me@corp.example:hunter2@proxy', 'http://me@corp.example:***@proxy'],
  ['me:hunter2@proxy:3128', 'me:***@proxy:3128'],
  ['https://hunter2@host/a', 'https://***@host/a'],
  ['https://hunter2@host:8443/a', 'https://***@host:8443/a'],
  ['https://host/hook?key=hunter2', 'https://host/hook?***'],
  ['https://host/#hunter2', 'https://host/#***'],
  ['https://host:8443/?to=a@b&key=hunter2', 'https://host:***'],
  ['http://me:a@[::1]:3128/?b', 'http://me:***@[::1]:3128/?***'],
  ['http://proxy:3128/@here', 'http://proxy:3128/@here'],
  ['http://[::1]:3128/a@b', 'http://[::1]:3128/a@b'],
  ['file:///etc/keys.json', 'file:///etc/keys.json'],
])('maskUrl: masks %s as %s', (url, shown) => {
  expect(maskUrl(url)).toBe(shown)
})

test('maskUrls: masks every URL in a string and leaves the rest unchanged', () => {
  const text = '{ a: "http://a:b@c", b: //:d@e, c: http://f?g } me:you@there?'
  expect(maskUrls(text)).toBe('{ a: "http://a:***@c", b: //:***@e, c: http://f?*** } me:you@there?')
})
