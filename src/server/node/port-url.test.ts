import { expect, test } from 'vitest'
import { buildPortUrl } from './port-url.ts'

test.each([
  ['', undefined, 'http://localhost:1'],
  ['0.0.0.0', undefined, 'http://localhost:1'],
  ['::', undefined, 'http://localhost:1'],
  ['::1', undefined, 'http://[::1]:1'],
  ['', [], 'https://localhost:1'],
  ['', ['piko.example', 'localhost'], 'https://localhost:1'],
  ['', ['127.0.0.1'], 'https://127.0.0.1:1'],
  ['', ['*.piko.example', 'piko.example'], 'https://piko.example:1'],
  ['127.0.0.1', ['localhost'], 'https://localhost:1'],
  ['127.0.0.2', ['localhost'], 'https://127.0.0.2:1'],
  ['127.0.0.1', ['piko.example'], 'https://127.0.0.1:1'],
  ['10.0.0.1', ['localhost', 'piko.example'], 'https://piko.example:1'],
  ['10.0.0.1', ['piko.example', '10.0.0.1'], 'https://10.0.0.1:1'],
])('buildPortUrl: the host %j with certificates for %j gives %s', (host, hosts, url) => {
  expect(buildPortUrl({ host, port: 1 }, hosts)).toBe(url)
})
