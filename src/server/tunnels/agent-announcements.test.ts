import { expect, test } from 'vitest'
import { UNANNOUNCED } from '../../protocol/agent-announcement.ts'
import { RecordingLogger } from '../../../test/support/recording-logger.ts'
import { Metrics } from '../../metrics/metrics.ts'
import { AgentAnnouncements, movesFirst, noticeTo, shownAgent } from './agent-announcements.ts'

const ID = 'a'.repeat(32)

test('AgentAnnouncements: a malformed field is ignored, logged and counted', async () => {
  const [logger, metrics] = [new RecordingLogger(), new Metrics()]
  const announcements = new AgentAnnouncements(logger, metrics)
  const about = { 'endpoint-id': 'shop' }
  expect(announcements.read({ 'x-piko-agent': 'id=' }, about)).toBe(UNANNOUNCED)
  expect(logger.entries).toMatchObject([
    { level: 'warn', message: 'x-piko-agent ignored', fields: { 'endpoint-id': 'shop' } },
  ])
  expect(await metrics.text()).toContain('piko_upstreams_announcements_ignored_total 1')
})

test('AgentAnnouncements: agents that announced themselves get the features of the node', () => {
  const announcements = new AgentAnnouncements(new RecordingLogger(), new Metrics())
  const agent = { 'x-piko-agent': `id="${ID}"` }
  expect(announcements.read({}, {})).toBe(UNANNOUNCED)
  expect(announcements.responseFields(UNANNOUNCED)).toEqual({})
  expect(announcements.read(agent, {}).listenerId).toBe(ID)
  expect(announcements.responseFields(announcements.read(agent, {}))['x-piko-features']).toContain(
    'avoid-node',
  )
})

test('movesFirst: what an agent announces, or an older build sends', () => {
  const agent = { ...UNANNOUNCED, features: new Set(['moves-first'] as const) }
  expect([
    movesFirst({}, UNANNOUNCED),
    movesFirst({}, agent),
    movesFirst({ 'x-piko-client': '0.1.0' }, UNANNOUNCED),
  ]).toEqual([false, true, true])
})

test('shownAgent: nothing of an agent that announced nothing', () => {
  const agent = { ...UNANNOUNCED, listenerId: ID, name: 'web', version: '1.0.0', platform: 'linux' }
  expect(shownAgent(UNANNOUNCED)).toEqual({})
  expect(shownAgent(agent)).toEqual({
    'listener-id': ID,
    agent: 'web',
    version: '1.0.0',
    platform: 'linux',
  })
})

test('noticeTo: an agent that reads notices gets all warnings in one field', () => {
  const reader = { ...UNANNOUNCED, features: new Set(['notices' as const]) }
  expect(noticeTo(reader, ['a', undefined, 'b'])).toEqual({ 'x-piko-notice': 'a; b' })
  expect(noticeTo(reader, [undefined])).toEqual({})
  expect(noticeTo(UNANNOUNCED, ['a'])).toEqual({})
})
