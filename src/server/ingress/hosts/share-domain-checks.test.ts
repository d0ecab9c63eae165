import { expect, test } from 'vitest'
import { settingsFile } from '#test/support/piko/piko.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { serverConfig } from '../../settings.ts'

function getWarnings(domain, proxy = {}) {
  const settings = {
    sharing: { domain },
    proxy: { public_url: 'https://*.piko.example.co.uk', ...proxy },
  }
  const warnings = []
  loadConfig(serverConfig, {
    file: settingsFile(JSON.stringify(settings)),
    onWarning: ({ text }) => warnings.push(text),
  })
  return warnings
}

test.each([
  ['https://shares.test', {}, 'must be a DNS name'],
  ['*.shares.test', {}, 'must be a DNS name'],
  ['10.0.0.1', {}, 'must be a DNS name'],
  ['piko.example.co.uk', {}, 'but proxy.public_url has'],
  ['shares.test', { public_url: undefined }, 'requires proxy.public_url'],
  ['shares.test', { hosts: [{ host: 'a.shares.test', endpoint: 'a' }] }, 'but proxy.hosts has'],
  ['shares.test', { hosts: [{ host: 'a.test', endpoint: 'public-ann--a' }] }, 'maps a.test'],
])('sharing.domain: %s is refused with %j', (domain, proxy, message) => {
  expect(() => getWarnings(domain, proxy)).toThrow(message)
})

test('sharing.domain: warns only if another host has the same registered domain', () => {
  expect(getWarnings('shares.example.co.uk')).toEqual([expect.stringContaining('does not isolate')])
  expect(getWarnings('example-shares.co.uk')).toEqual([])
})
