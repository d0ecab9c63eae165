import { expect, test } from 'vitest'
import { PublicUrls } from './public-urls.ts'

const tenants = new Map([
  ['acme', { domains: ['acme.example.com', 'acme.test'] }],
  ['umbrella', { domains: [] }],
])

test.each([
  ['https://*.piko.example.com', 'orders', '', 'https://orders.piko.example.com'],
  ['https://*.piko.example.com:8443/', 'orders', '', 'https://orders.piko.example.com:8443'],
  ['https://piko.example.com', 'orders', '', 'https://piko.example.com'],
  ['https://piko.example.com', 'a.b', '', 'https://piko.example.com'],
  ['https://*.piko.example.com', 'a.b', '', undefined],
  ['https://*.piko.example.com', 'orders', 'acme', 'https://orders.acme.example.com'],
  ['https://*.piko.example.com', 'orders', 'umbrella', undefined],
  ['', 'orders', '', undefined],
])(
  'PublicUrls: builds the URL from %s for endpoint %s of tenant "%s"',
  (publicUrl, endpointId, tenantId, expected) => {
    const headers = new PublicUrls({ publicUrl, tenants }).buildHeader({ endpointId, tenantId })
    expect(headers['x-piko-public-url']).toBe(expected)
  },
)
