import type { IncomingHttpHeaders } from 'node:http'
import { NO_FEATURES } from '../../protocol/features.ts'
import type { Features, NodeFeature } from '../../protocol/features.ts'
import {
  CLUSTER_FIELD,
  NODE_FEATURES_FIELD,
  NODE_FIELD,
  NOTICE_FIELD,
  OTHER_MACHINES_FIELD,
  PUBLIC_URL_FIELD,
  RENEW_IN_FIELD,
} from '../../protocol/header-fields.ts'
import { nodeFeatures } from '../../protocol/node-announcement.ts'
import { parseNotice } from '../../protocol/node-notice.ts'
import { parseRenewIn } from '../../protocol/token-renewal.ts'

/** The facts about a node and its cluster in the response to a handshake. */
export interface NodeFacts {
  /** The node's id, percent-encoded; undefined with the Go Piko. */
  readonly node: string | undefined
  /** The number of live nodes in the cluster. */
  readonly clusterNodes: number
  readonly features: Features<NodeFeature>
  /** A warning for the operator of the listener. */
  readonly notice: string | undefined
  /** The URL at which clients reach the endpoint; undefined when the node does not know it. */
  readonly publicUrl: string | undefined
  /** The number of other machines that serve the endpoint. */
  readonly otherMachines: number
  /** When the node wants a fresh token on the tunnel; infinite: never. */
  readonly renewInMs: number
}

export const NO_NODE: NodeFacts = {
  node: undefined,
  clusterNodes: 1,
  features: NO_FEATURES,
  notice: undefined,
  publicUrl: undefined,
  otherMachines: 0,
  renewInMs: Number.POSITIVE_INFINITY,
}

export function readNodeFacts(fields: IncomingHttpHeaders): NodeFacts {
  const node = fields[NODE_FIELD]
  const count = Number(fields[CLUSTER_FIELD])
  return {
    node: typeof node === 'string' ? node : undefined,
    clusterNodes: Number.isSafeInteger(count) ? count : 1,
    features: nodeFeatures(fields[NODE_FEATURES_FIELD]),
    notice: parseNotice(fields[NOTICE_FIELD]),
    publicUrl: parsePublicUrl(fields[PUBLIC_URL_FIELD]),
    otherMachines: parseOtherMachines(fields[OTHER_MACHINES_FIELD]),
    renewInMs: parseRenewIn(fields[RENEW_IN_FIELD]),
  }
}

/** The facts that the log of a listener shows. */
export function shownFacts({ node, publicUrl }: NodeFacts): Readonly<Record<string, string>> {
  return {
    ...(node !== undefined && { node }),
    ...(publicUrl !== undefined && { 'public-url': publicUrl }),
  }
}

/** The longest URL that is accepted; longer fields are ignored. */
const URL_CHARACTERS_MAX = 1024

/** Printable ASCII, as URLs are serialized: logs and terminals can show it unchanged. */
const PLAIN_URL = /^https?:\/\/[!-~]+$/

/** The URL in a field; undefined if it is missing, malformed or too long. */
function parsePublicUrl(field: unknown): string | undefined {
  if (typeof field !== 'string' || field.length > URL_CHARACTERS_MAX) return undefined
  return PLAIN_URL.test(field) ? field : undefined
}

/** The number in a field; 0 if it is missing or malformed. */
function parseOtherMachines(field: unknown): number {
  return typeof field === 'string' && /^\d{1,6}$/.test(field) ? Number(field) : 0
}
