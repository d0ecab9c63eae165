import { expect, test } from 'vitest'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import {
  AgentAnnouncements,
  supportsMakeBeforeBreak,
  buildNoticeHeader,
  toAgentLogFields,
} from './agent-announcements.ts'

const ID = 'a'.repeat(32)

test('AgentAnnouncements: ignores, logs and counts a malformed header', async () => {
  const [logger, metrics] = [new RecordingLogger(), new Metrics()]
  const announcements = new AgentAnnouncements(logger, metrics)
  const about = { 'endpoint-id': 'shop' }
  expect(announcements.read({ 'x-piko-agent': 'id=' }, about)).toBe(DEFAULT_ANNOUNCEMENT)
  expect(logger.entries).toMatchObject([
    { level: 'warn', message: 'x-piko-agent ignored', fields: { 'endpoint-id': 'shop' } },
  ])
  expect(await metrics.text()).toContain('piko_upstreams_announcements_ignored_total 1')
})

test("AgentAnnouncements: sends the node's features to agents that announced themselves", () => {
  const announcements = new AgentAnnouncements(new RecordingLogger(), new Metrics())
  const agent = { 'x-piko-agent': `id="${ID}"` }
  expect(announcements.read({}, {})).toBe(DEFAULT_ANNOUNCEMENT)
  expect(announcements.responseHeaders(DEFAULT_ANNOUNCEMENT)).toEqual({})
  expect(announcements.read(agent, {}).listenerId).toBe(ID)
  expect(announcements.responseHeaders(announcements.read(agent, {}))['x-piko-features']).toContain(
    'avoid-node',
  )
})

test('supportsMakeBeforeBreak: detects make-before-break support from the announced feature or the legacy x-piko-client header', () => {
  const agent = { ...DEFAULT_ANNOUNCEMENT, features: new Set(['moves-first'] as const) }
  expect([
    supportsMakeBeforeBreak({}, DEFAULT_ANNOUNCEMENT),
    supportsMakeBeforeBreak({}, agent),
    supportsMakeBeforeBreak({ 'x-piko-client': '0.1.0' }, DEFAULT_ANNOUNCEMENT),
  ]).toEqual([false, true, true])
})

test('toAgentLogFields: is empty for an agent without an announcement', () => {
  const agent = {
    ...DEFAULT_ANNOUNCEMENT,
    listenerId: ID,
    name: 'web',
    version: '1.0.0',
    platform: 'linux',
  }
  expect(toAgentLogFields(DEFAULT_ANNOUNCEMENT)).toEqual({})
  expect(toAgentLogFields(agent)).toEqual({
    'listener-id': ID,
    agent: 'web',
    version: '1.0.0',
    platform: 'linux',
  })
})

test('buildNoticeHeader: sends all warnings in one header to agents that support notices', () => {
  const reader = { ...DEFAULT_ANNOUNCEMENT, features: new Set(['notices' as const]) }
  expect(buildNoticeHeader(reader, ['a', undefined, 'b'])).toEqual({ 'x-piko-notice': 'a; b' })
  expect(buildNoticeHeader(reader, [undefined])).toEqual({})
  expect(buildNoticeHeader(DEFAULT_ANNOUNCEMENT, ['a'])).toEqual({})
})
