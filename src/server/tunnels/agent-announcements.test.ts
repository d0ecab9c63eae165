import { expect, test } from 'vitest'
import { UNANNOUNCED } from '../../protocol/agent-announcement.ts'
import { RecordingLogger } from '../../../test/support/recording-logger.ts'
import { Metrics } from '../../metrics/metrics.ts'
import {
  AgentAnnouncements,
  movesFirst,
  buildNoticeHeader,
  toAgentLogFields,
} from './agent-announcements.ts'

const ID = 'a'.repeat(32)

test('AgentAnnouncements: ignores, logs and counts a malformed header', async () => {
  const [logger, metrics] = [new RecordingLogger(), new Metrics()]
  const announcements = new AgentAnnouncements(logger, metrics)
  const about = { 'endpoint-id': 'shop' }
  expect(announcements.read({ 'x-piko-agent': 'id=' }, about)).toBe(UNANNOUNCED)
  expect(logger.entries).toMatchObject([
    { level: 'warn', message: 'x-piko-agent ignored', fields: { 'endpoint-id': 'shop' } },
  ])
  expect(await metrics.text()).toContain('piko_upstreams_announcements_ignored_total 1')
})

test("AgentAnnouncements: sends the node's features to agents that announced themselves", () => {
  const announcements = new AgentAnnouncements(new RecordingLogger(), new Metrics())
  const agent = { 'x-piko-agent': `id="${ID}"` }
  expect(announcements.read({}, {})).toBe(UNANNOUNCED)
  expect(announcements.responseHeaders(UNANNOUNCED)).toEqual({})
  expect(announcements.read(agent, {}).listenerId).toBe(ID)
  expect(announcements.responseHeaders(announcements.read(agent, {}))['x-piko-features']).toContain(
    'avoid-node',
  )
})

test('movesFirst: detects make-before-break support from the announced feature or the legacy x-piko-client header', () => {
  const agent = { ...UNANNOUNCED, features: new Set(['moves-first'] as const) }
  expect([
    movesFirst({}, UNANNOUNCED),
    movesFirst({}, agent),
    movesFirst({ 'x-piko-client': '0.1.0' }, UNANNOUNCED),
  ]).toEqual([false, true, true])
})

test('toAgentLogFields: is empty for an agent without an announcement', () => {
  const agent = { ...UNANNOUNCED, listenerId: ID, name: 'web', version: '1.0.0', platform: 'linux' }
  expect(toAgentLogFields(UNANNOUNCED)).toEqual({})
  expect(toAgentLogFields(agent)).toEqual({
    'listener-id': ID,
    agent: 'web',
    version: '1.0.0',
    platform: 'linux',
  })
})

test('buildNoticeHeader: sends all warnings in one header to agents that support notices', () => {
  const reader = { ...UNANNOUNCED, features: new Set(['notices' as const]) }
  expect(buildNoticeHeader(reader, ['a', undefined, 'b'])).toEqual({ 'x-piko-notice': 'a; b' })
  expect(buildNoticeHeader(reader, [undefined])).toEqual({})
  expect(buildNoticeHeader(UNANNOUNCED, ['a'])).toEqual({})
})
