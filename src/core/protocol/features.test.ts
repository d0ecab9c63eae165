import { expect, test } from 'vitest'
import { AGENT_FEATURES, FEATURE_NAME, NODE_FEATURES } from './features.ts'
import { NODE_FEATURES_VALUE, parseNodeFeatures } from './node-announcement.ts'

const NAMES = Object.keys(NODE_FEATURES)

test.each([...Object.keys(AGENT_FEATURES), ...NAMES])('features: %s is a valid name', (name) => {
  expect(name).toMatch(FEATURE_NAME)
})

test('parseNodeFeatures: parses the features that a node announces', () => {
  expect([...parseNodeFeatures(NODE_FEATURES_VALUE)]).toEqual(NAMES)
})

test.each([undefined, ['avoid-node'], '"avoid-node"', `avoid-node, x="${'x'.repeat(1024)}"`])(
  'parseNodeFeatures: a missing, malformed or oversized header yields no features: %s',
  (field) => {
    expect(parseNodeFeatures(field).size).toBe(0)
  },
)

test('parseNodeFeatures: accepts parameterized features from newer versions', () => {
  expect([...parseNodeFeatures('avoid-node, flies;height=3')]).toEqual(['avoid-node', 'flies'])
})
