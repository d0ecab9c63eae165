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

/** The value of the gossip key `features`: words separated by spaces. */
export const GOSSIPED_FEATURES = OWN_NODE_FEATURES.join(' ')
