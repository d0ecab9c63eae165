import { NO_FEATURES, LOCAL_NODE_FEATURES } from './features.ts'
import type { Features, NodeFeature } from './features.ts'
import { parseDictionary } from './structured-dictionary.ts'

/** Maximum length of `x-piko-features`. Longer headers are ignored. */
const HEADER_CHARACTERS_MAX = 1024

export const NODE_FEATURES_VALUE = LOCAL_NODE_FEATURES.join(', ')

/**
 * Parses `x-piko-features`. Returns no features if the header is missing, too long or malformed.
 */
export function parseNodeFeatures(header: unknown): Features<NodeFeature> {
  if (typeof header !== 'string' || header.length > HEADER_CHARACTERS_MAX) return NO_FEATURES
  const members = parseDictionary(header) ?? new Map()
  return new Set(members.keys())
}

/**
 * How many feature names fit in the first gossip value (256 bytes at most). The rest go under a
 * second key.
 */
const FIRST_GOSSIP_VALUE_FEATURE_COUNT = LOCAL_NODE_FEATURES.indexOf('votes') + 1

/**
 * The gossip entries that announce this node's features (core/routing-table/node.ts), in publishing
 * order. The `features` key is published last, and gossip preserves the order. A peer that has seen
 * that key therefore has the full list.
 */
export const GOSSIPED_FEATURES: readonly (readonly [key: string, value: string])[] = [
  ['later_features', LOCAL_NODE_FEATURES.slice(FIRST_GOSSIP_VALUE_FEATURE_COUNT).join(' ')],
  ['features', LOCAL_NODE_FEATURES.slice(0, FIRST_GOSSIP_VALUE_FEATURE_COUNT).join(' ')],
]
