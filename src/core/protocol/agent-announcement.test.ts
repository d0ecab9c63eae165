import fc from 'fast-check'
import { expect, test } from 'vitest'
import { anyCharacter } from '#test/support/runner/any-character.ts'
import { NO_AFFINITY } from './affinity-mode.ts'
import {
  AGENT_HEADER_CHARACTERS_MAX,
  DEFAULT_ANNOUNCEMENT,
  parseAgentAnnouncement,
  serializeAgentAnnouncement,
} from './agent-announcement.ts'
import type { AgentAnnouncement } from './agent-announcement.ts'

const ID = '0123456789abcdef0123456789abcdef'
const AGENT: AgentAnnouncement = {
  listenerId: ID,
  name: 'shop-1',
  version: '0.1.0',
  platform: 'linux-x64',
  features: new Set(['moves-first']),
  labels: new Map([['region', 'eu']]),
  affinity: { kind: 'cookie', name: 'shop' },
  weight: 10,
  priority: 2,
}
const FIELD =
  `id="${ID}", name="shop-1", version="0.1.0", platform="linux-x64", ` +
  'features=(moves-first), affinity="cookie:shop", weight=10, priority=2, ' +
  'labels;region="eu"'

const agents: fc.Arbitrary<AgentAnnouncement> = fc.record({
  listenerId: fc.stringMatching(/^[0-9a-f]{32}$/),
  name: fc.string({ unit: anyCharacter, maxLength: 300 }),
  version: fc.stringMatching(/^[0-9.]{0,16}$/),
  platform: fc.constantFrom('linux-x64', 'win32-arm64'),
  features: fc
    .uniqueArray(fc.stringMatching(/^[a-z][a-z0-9-]{0,31}$/), { maxLength: 8 })
    .map((names) => new Set(names)),
  labels: fc
    .dictionary(
      fc.stringMatching(/^[a-z][a-z0-9_.-]{0,31}$/),
      fc.string({ unit: 'grapheme-ascii', maxLength: 64 }),
      { maxKeys: 16 },
    )
    .map((labels) => new Map(Object.entries(labels))),
  affinity: fc.constantFrom(NO_AFFINITY, { kind: 'header', name: 'x'.repeat(64) }),
  weight: fc.integer({ min: 0, max: 100 }),
  priority: fc.integer({ min: 1, max: 100 }),
})

test('serializeAgentAnnouncement: round-trips through parseAgentAnnouncement', () => {
  expect(serializeAgentAnnouncement(AGENT)).toEqual({ 'x-piko-agent': FIELD })
  expect(parseAgentAnnouncement(FIELD)).toEqual(AGENT)
})

test('serializeAgentAnnouncement: preserves the agent ID and features for any agent name', () => {
  fc.assert(
    fc.property(agents, (agent) => {
      const field = serializeAgentAnnouncement(agent)['x-piko-agent'] as string
      expect(field.length).toBeLessThanOrEqual(AGENT_HEADER_CHARACTERS_MAX)
      expect(parseAgentAnnouncement(field)).toMatchObject({
        listenerId: agent.listenerId,
        features: agent.features,
      })
    }),
  )
})

test.each([
  [16, 'x'],
  [3, '東'],
  [16, '東'],
  [16, '"'],
])(
  'an announcement round-trips %i labels of 64 × %s, and a 0.2.0 node can still parse the ' +
    'non-label fields',
  (count, sign) => {
    const names = Array.from({ length: count }, (_, i) => `label-${i}`.padEnd(32, '.'))
    const agent = { ...AGENT, labels: new Map(names.map((name) => [name, sign.repeat(64)])) }
    const { 'x-piko-agent': field = '', 'x-piko-labels': labels } =
      serializeAgentAnnouncement(agent)
    expect(parseAgentAnnouncement(field, labels)).toEqual(agent)
    expect(parseAgentAnnouncement(field)).toEqual({ ...AGENT, labels: new Map() })
  },
)

test('parseAgentAnnouncement: never throws on arbitrary input', () => {
  fc.assert(
    fc.property(fc.string(), (text) => {
      expect(parseAgentAnnouncement(text)).toBeTypeOf('object')
    }),
    { numRuns: 1_000 },
  )
})

test('parseAgentAnnouncement: an empty header is valid and announces nothing', () => {
  expect(parseAgentAnnouncement('')).toEqual(DEFAULT_ANNOUNCEMENT)
})

test('parseAgentAnnouncement: accepts unknown fields and features from newer versions', () => {
  expect(parseAgentAnnouncement(`${FIELD}, colour=blue;shade=3, list=(1 2)`)).toEqual(AGENT)
  const later = FIELD.replace('(moves-first)', '(moves-first flies)')
  expect(parseAgentAnnouncement(later)).toMatchObject({
    features: new Set(['moves-first', 'flies']),
  })
})

test.each([
  ['not a structured dictionary', 'id="unfinished'],
  ['id is malformed', `id="${ID.toUpperCase()}"`],
  ['id is malformed', 'id=7'],
  ['name is malformed', 'name=%"a%0ab"'],
  ['name is malformed', `name="${'x'.repeat(129)}"`],
  ['version is malformed', 'version=(a)'],
  ['platform is malformed', `platform="${'x'.repeat(65)}"`],
  ['features is malformed', 'features=moves-first'],
  ['features is malformed', 'features=("moves-first")'],
  ['features is malformed', 'features=(Moves)'],
  ['labels is malformed', 'labels="eu"'],
  ['labels is malformed', 'labels;region=eu'],
  ['labels is malformed', `labels;region="${'x'.repeat(65)}"`],
  ['labels is malformed', `labels${Array.from({ length: 17 }, (_, i) => `;l${i}="x"`).join('')}`],
])('parseAgentAnnouncement: %s', (error, field) => {
  expect(parseAgentAnnouncement(field)).toEqual({ error })
})

test('parseAgentAnnouncement: accepts 1024 characters and rejects 1025', () => {
  const padding = (length: number): string => `${FIELD}, pad="${'x'.repeat(length)}"`
  const room = AGENT_HEADER_CHARACTERS_MAX - padding(0).length
  expect(parseAgentAnnouncement(padding(room))).toEqual(AGENT)
  expect(parseAgentAnnouncement(padding(room + 1))).toEqual({
    error: 'longer than 1024 characters',
  })
})

test('parseAgentAnnouncement: shares equal feature sets, but not with a malformed list', () => {
  const { features } = parseAgentAnnouncement('features=(a b)')
  expect(parseAgentAnnouncement('name="x", features=(a b)').features).toBe(features)
  expect(parseAgentAnnouncement('features=()').features.size).toBe(0)
  expect(parseAgentAnnouncement('features=("a b")')).toEqual({ error: 'features is malformed' })
})
