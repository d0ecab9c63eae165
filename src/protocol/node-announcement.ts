import { NO_FEATURES, OWN_NODE_FEATURES } from './features.ts'
import type { Features, NodeFeature } from './features.ts'
import { parseDictionary } from './structured-dictionary.ts'

/** Longer fields are ignored. */
const FIELD_CHARACTERS_MAX = 1024

export const NODE_FEATURES_VALUE = OWN_NODE_FEATURES.join(', ')

/** The features in a node's response: none if the field is missing, too long or malformed. */
export function nodeFeatures(field: unknown): Features<NodeFeature> {
  if (typeof field !== 'string' || field.length > FIELD_CHARACTERS_MAX) return NO_FEATURES
  const members = parseDictionary(field) ?? new Map()
  return new Set(members.keys())
}

/** The names up to this one fill a value of gossip. */
const FIRST_VALUE_NAMES = OWN_NODE_FEATURES.indexOf('votes') + 1

/**
 * The keys of gossip with this node's features (cluster/node.ts), in the order in which to publish
 * them. Gossip keeps that order, so a peer that has `features` never takes this node for older.
 */
export const GOSSIPED_FEATURES: readonly (readonly [key: string, value: string])[] = [
  ['later_features', OWN_NODE_FEATURES.slice(FIRST_VALUE_NAMES).join(' ')],
  ['features', OWN_NODE_FEATURES.slice(0, FIRST_VALUE_NAMES).join(' ')],
]
