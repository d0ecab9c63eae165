import { enroll, type Enrollment } from '../../src/client/index.ts'
import { ApiClient } from './api-client.ts'
import { type ClusterMember, startMember } from './cluster.ts'
import { stateFolder } from './state-folder.ts'

/** Signs the ordinary tokens of the upstream port. */
export const UPSTREAM_SECRET = 'a-key-of-at-least-thirty-two-bytes'

/** Flags of nodes that can enroll agents, apart from their storage. */
export const ENROLLING = [
  '--cluster.secret=a-secret-of-at-least-thirty-two-bytes',
  `--upstream.auth.hmac-secret-key=${UPSTREAM_SECRET}`,
]

export interface EnrollingNode extends ClusterMember {
  /** Of the upstream port. */
  readonly url: string
  readonly api: ApiClient
}

/** Starts a node with a `state_dir` of its own, unless `flags` name one. */
export async function startEnrollingNode(
  id = 'n1',
  flags: readonly string[] = [],
  yaml = '',
): Promise<EnrollingNode> {
  const node = await startMember(id, [...ENROLLING, `--state-dir=${stateFolder()}`, ...flags], yaml)
  const url = `http://127.0.0.1:${node.addresses.upstream.port}`
  return { ...node, url, api: new ApiClient(node) }
}

/** A join key for one of the names `pump-*`, unless `terms` say otherwise. */
export async function makeJoinKey({ api }: Pick<EnrollingNode, 'api'>, terms: object = {}) {
  const body = { names: 'pump-*', ...terms }
  return (await api.get<{ key: string }>('createJoinKey', { body })).key
}

/** The token function of a program, by default with a new key pair. */
export function enrollAt(
  url: string,
  name: string,
  joinKey = '',
  stateDir = stateFolder(),
): Enrollment {
  return enroll({ url, name, joinKey, stateDir })
}
