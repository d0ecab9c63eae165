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

/** What a handshake response reports about the node and its cluster. */
export interface NodeFacts {
  /** The node's percent-encoded ID. Undefined with the Go Piko. */
  readonly node: string | undefined
  /** The number of live nodes in the cluster. */
  readonly clusterNodes: number
  readonly features: Features<NodeFeature>
  /** A warning for the listener's operator. */
  readonly notice: string | undefined
  /** The URL that clients use to reach the endpoint, or undefined if the node does not know it. */
  readonly publicUrl: string | undefined
  /** The number of other machines that serve the endpoint. */
  readonly otherMachines: number
  /** Time until the node wants a fresh token on the tunnel. Infinite if it never does. */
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

/** Returns the node details to include in a listener's log. */
export function shownFacts({ node, publicUrl }: NodeFacts): Readonly<Record<string, string>> {
  return {
    ...(node !== undefined && { node }),
    ...(publicUrl !== undefined && { 'public-url': publicUrl }),
  }
}

/** Longer public URLs are ignored. */
const URL_CHARACTERS_MAX = 1024

/** Printable ASCII, like any serialized URL, so that it is safe to print in logs and terminals. */
const PLAIN_URL = /^https?:\/\/[!-~]+$/

/** Parses `x-piko-public-url`. Returns undefined if it is missing, malformed or too long. */
function parsePublicUrl(field: unknown): string | undefined {
  if (typeof field !== 'string' || field.length > URL_CHARACTERS_MAX) return undefined
  return PLAIN_URL.test(field) ? field : undefined
}

/** Parses `x-piko-other-machines`. Returns 0 if it is missing or malformed. */
function parseOtherMachines(field: unknown): number {
  return typeof field === 'string' && /^\d{1,6}$/.test(field) ? Number(field) : 0
}
