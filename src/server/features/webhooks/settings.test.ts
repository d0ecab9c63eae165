import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { section } from '#io/config/schema/section.ts'
import { webhookItems } from './settings.ts'

const root = section({ webhooks: webhookItems })
const GOOD = {
  url: 'https://ops.example.com/piko',
  secret: `whsec_${Buffer.alloc(32).toString('base64')}`,
}

function load(webhook: object) {
  const folder = mkdtempSync(join(tmpdir(), 'piko-webhooks-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'server.yaml')
  writeFileSync(file, JSON.stringify({ webhooks: [webhook] }))
  return loadConfig(root, { file }).webhooks
}

test('webhooks: accepts event types, event groups and tenants', () => {
  const webhook = { ...GOOD, events: ['endpoint.*', 'node.left'], tenants: ['acme'] }
  expect(load(webhook)).toMatchObject([{ events: webhook.events, tenants: ['acme'] }])
})

test.each([
  ['no URL', { secret: GOOD.secret }, '"url" is required'],
  [
    'no secret',
    { url: GOOD.url },
    '"secret" is required: without it, receivers cannot distinguish',
  ],
  [
    'a password as the secret',
    { ...GOOD, secret: 'hunter2' },
    '"secret" must be whsec_ followed by 24 to 64 random bytes',
  ],
  ['an unknown type', { ...GOOD, events: ['endpoint.offlin'] }, 'endpoint.offlin'],
])('webhooks: rejects %s', (_, webhook, message) => {
  expect(() => load(webhook)).toThrow(message)
  expect(() => load(webhook)).not.toThrow('hunter2')
})
