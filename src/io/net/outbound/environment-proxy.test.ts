import { expect, test } from 'vitest'
import { environmentProxy } from './environment-proxy.ts'

/** The choice as text: `http://proxy:3128 of HTTP_PROXY`. */
function chosen(target: string, env: Record<string, string>): string | undefined {
  const choice = environmentProxy(new URL(target), env)
  if (choice === undefined) return undefined
  if ('unusableReason' in choice) return `${choice.unusableReason} is unusable`
  return `${choice.url.origin} of ${choice.variable}`
}

const PROXY = 'http://proxy:3128'

test.each<[string, Record<string, string>, string | undefined]>([
  ['http://piko.example', {}, undefined],
  ['http://piko.example', { HTTP_PROXY: PROXY }, `${PROXY} of HTTP_PROXY`],
  ['ws://piko.example', { http_proxy: 'proxy:3128' }, `${PROXY} of http_proxy`],
  ['http://piko.example', { HTTPS_PROXY: PROXY }, undefined],
  ['https://piko.example', { HTTPS_PROXY: PROXY }, `${PROXY} of HTTPS_PROXY`],
  ['wss://piko.example', { https_proxy: PROXY }, `${PROXY} of https_proxy`],
  ['https://piko.example', { HTTP_PROXY: PROXY }, undefined],
  ['https://piko.example', { ALL_PROXY: PROXY }, `${PROXY} of ALL_PROXY`],
  ['http://piko.example', { all_proxy: PROXY }, `${PROXY} of all_proxy`],
  ['http://piko.example', { HTTP_PROXY: '', ALL_PROXY: PROXY }, `${PROXY} of ALL_PROXY`],
  ['http://piko.example', { ALL_PROXY: PROXY, NO_PROXY: '.example' }, undefined],
  ['http://piko.example', { ALL_PROXY: PROXY, no_proxy: 'piko.example' }, undefined],
  ['http://piko.example', { HTTP_PROXY: PROXY, REQUEST_METHOD: 'GET' }, undefined],
  ['http://piko.example', { http_proxy: PROXY, REQUEST_METHOD: 'GET' }, `${PROXY} of http_proxy`],
  ['http://piko.example', { ALL_PROXY: PROXY, NO_PROXY: '', no_proxy: '.example' }, undefined],
  ['http://localhost:8001', { ALL_PROXY: PROXY }, undefined],
  ['http://127.0.0.9', { ALL_PROXY: PROXY }, undefined],
  ['http://[::1]:8001', { ALL_PROXY: PROXY }, undefined],
  ['http://piko.example', { HTTP_PROXY: 'socks5://proxy' }, 'HTTP_PROXY is unusable'],
  ['http://piko.example', { HTTP_PROXY: 'http://[proxy' }, 'HTTP_PROXY is unusable'],
  ['http://piko.example', { ALL_PROXY: 'socks5://proxy' }, undefined],
])(
  'environmentProxy: for %s with the environment %o, the result is %s',
  (target, env, expected) => {
    expect(chosen(target, env)).toBe(expected)
  },
)
