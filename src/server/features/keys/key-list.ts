import { groupBy } from '#std/group-by.ts'
import { compareNaturally } from '#std/natural-order.ts'
import { shapeValidator } from '#std/shape.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  missingNodeSchema,
  pageCursorSchema,
  pageLimitSchema,
} from '../../admin/api/property-schemas.ts'
import {
  flag,
  type InferValue,
  integer,
  list,
  mayBeEmpty,
  object,
  optional,
  text,
} from '../../admin/api/schema.ts'
import { KeyRing } from '../../cluster/membership/key-ring.ts'
import { createCallHandler, defineCall } from '../../cluster/rpc/call.ts'
import { gather, memberIds } from '../../cluster/rpc/gather.ts'
import { paginate } from '../../cluster/rpc/page.ts'
import { defineFeature, type NodeServices } from '../feature.ts'
import {
  KEY_ORDER,
  type KeyReport,
  type KeySearch,
  listLocalKeys,
  mergeProcessKeys,
} from './local-keys.ts'
import { listRevokedKeyProblems } from './revoked-keys-problem.ts'

const keySchema = object('Key', 'A key that a port or tenant trusts, or a cluster secret.', {
  port: text("`admin`, `proxy`, `upstream` or `gossip`. Empty for a tenant's key."),
  tenant_id: text("The tenant that the key belongs to. Empty for a port's key."),
  kind: optional(
    text(
      '`hmac`, `rsa`, `ecdsa`, `ed25519`, `enrollment` (signs the tokens of enrolled agents) or ' +
        '`cluster` (a cluster secret). Omitted if no node has the key any more.',
    ),
  ),
  fingerprint: optional(
    text('The value that `piko key fingerprint` prints. Omitted for a cluster secret.'),
  ),
  key_id: optional(text("The key's `kid`, if it has one.")),
  issuer: optional(text('The `iss` claim that tokens with this key must have, if any.')),
  revoked: optional(flag('True if the key is revoked. Omitted otherwise.')),
  tunnels: integer('The number of tunnels whose current token was verified with this key.'),
  nodes: list('The nodes on which every process has loaded the key.', text('')),
  absent_nodes: list('The nodes that responded and have not loaded the key.', text('')),
  sending_nodes: optional(
    list('For a cluster secret: the nodes that have it as `cluster.secret`.', text('')),
  ),
})

const keyListSchema = object('Keys', "A page of the cluster's keys.", {
  keys: list(
    "The ports' keys, then the tenants'. The first page begins with the cluster secrets, which " +
      'do not count towards `limit`.',
    keySchema,
  ),
  next: optional(text('The `cursor` for the next page. Omitted on the last page.')),
  missing_nodes: list(
    'Nodes whose keys are unknown, because they did not respond.',
    missingNodeSchema,
  ),
})

export type KeyDocument = InferValue<typeof keySchema>
type KeysDocument = InferValue<typeof keyListSchema>

interface NodeKeys {
  readonly keys: readonly KeyReport[]
  /** The wire IDs of the cluster secrets, starting with `cluster.secret`. The API omits them. */
  readonly secretIds: readonly string[]
}

const KEYS_CALL = defineCall<KeySearch, NodeKeys>({
  name: 'keys',
  parse: shapeValidator({ tenant: 'text?', limit: 'integer', cursor: 'text?' }),
  merge: (results) => ({
    keys: mergeProcessKeys(results.map(({ keys }) => keys)),
    secretIds: results[0]?.secretIds ?? [],
  }),
})

const listKeys = operation({
  id: 'listKeys',
  method: 'GET',
  path: '/keys',
  scope: 'read',
  resource: 'key',
  summary: 'Lists the keys that each node trusts, and the tunnels that use them.',
  description:
    'All nodes have loaded a key if its `absent_nodes` and `missing_nodes` are both empty.',
  query: {
    tenant: optional(mayBeEmpty(text("Only this tenant's keys, or the ports' keys if empty."))),
    limit: pageLimitSchema,
    cursor: pageCursorSchema,
  },
  response: keyListSchema,
  respond: async ({ node }: { node: NodeServices }, { query }) => searchKeys(node, query),
})

/** Shows which nodes have loaded which keys, so that an operator can follow a rotation. */
export const keyList = defineFeature({
  operations: [listKeys],
  build: (node, primary) => {
    primary?.problems.watch(() => listRevokedKeyProblems(node))
    const handler = createCallHandler(KEYS_CALL, (search) => ({
      keys: listLocalKeys(node, search),
      secretIds: KeyRing.fromConfig(node.config.cluster)?.listIds() ?? [],
    }))
    return { node, handlers: [handler] }
  },
})

async function searchKeys(node: NodeServices, search: KeySearch): Promise<KeysDocument> {
  const { calls, table } = node
  const { resultsByNode: keysByNode, missing: missingNodes } = await gather(
    calls,
    memberIds(table),
    KEYS_CALL,
    search,
  )
  const nodeIds = [...keysByNode.keys()].toSorted(compareNaturally)
  const reports = nodeIds.flatMap((nodeId) =>
    (keysByNode.get(nodeId)?.keys ?? []).map((key) => Object.assign(key, { nodeId })),
  )
  const groups = groupBy(reports, (key) => KEY_ORDER.getKey(key).join())
  const getKey = ([key]: readonly [KeyReport, ...KeyReport[]]) => KEY_ORDER.getKey(key)
  const { items, next } = paginate(groups.values(), { ...search, ...KEY_ORDER, getKey })
  const keys = items.map((group): KeyDocument => {
    const described = group.find(({ kind }) => kind !== undefined) ?? group[0]
    const { port, tenantId, kind, fingerprint, keyId, issuer } = described
    const loadedOn = new Set(group.filter(({ isLoaded }) => isLoaded).map(({ nodeId }) => nodeId))
    return {
      port,
      tenant_id: tenantId,
      kind,
      fingerprint,
      key_id: keyId,
      issuer,
      revoked: group.some(({ isRevoked }) => isRevoked) || undefined,
      tunnels: group.reduce((sum, { tunnels }) => sum + tunnels, 0),
      nodes: [...loadedOn],
      absent_nodes: nodeIds.filter((id) => !loadedOn.has(id)),
    }
  })
  const secrets = search.cursor || search.tenant ? [] : describeSecrets(nodeIds, keysByNode)
  return { keys: [...secrets, ...keys], next, missing_nodes: missingNodes }
}

/** Describes each cluster secret only by the nodes that have it, so that none can be guessed. */
function describeSecrets(
  nodeIds: readonly string[],
  keysByNode: ReadonlyMap<string, NodeKeys>,
): KeyDocument[] {
  const getSecretIds = (nodeId: string) => keysByNode.get(nodeId)?.secretIds ?? []
  return Array.from(new Set(nodeIds.flatMap(getSecretIds)), (secretId) => ({
    port: 'gossip',
    tenant_id: '',
    kind: 'cluster',
    tunnels: 0,
    nodes: nodeIds.filter((id) => getSecretIds(id).includes(secretId)),
    absent_nodes: nodeIds.filter((id) => !getSecretIds(id).includes(secretId)),
    sending_nodes: nodeIds.filter((id) => getSecretIds(id)[0] === secretId),
  }))
}
