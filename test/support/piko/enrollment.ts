import { enroll, type Enrollment, type PikoError } from '#sdk/index.ts'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../admin/api-client.ts'
import { type ClusterMember, startMember } from './cluster.ts'
import { eventually } from '../runner/eventually.ts'
import { makeStateDir } from './state-directory.ts'

/** Signs the ordinary tokens of the upstream port. */
export const UPSTREAM_SECRET = 'a-key-of-at-least-thirty-two-bytes'

/** Flags of nodes that can enroll agents, apart from their storage. */
export const ENROLLING = [
  '--cluster.secret=a-secret-of-at-least-thirty-two-bytes',
  `--upstream.auth.hmac-secret-key=${UPSTREAM_SECRET}`,
]

export interface EnrollingNode extends ClusterMember {
  /** The URL of the upstream port. */
  readonly url: string
  readonly api: ApiClient
}

/** Starts a node with a `state_dir` of its own, unless `flags` name one. */
export async function startEnrollingNode(
  id = 'n1',
  flags: readonly string[] = [],
  yaml = '',
): Promise<EnrollingNode> {
  const node = await startMember(
    id,
    [...ENROLLING, `--state-dir=${makeStateDir()}`, ...flags],
    yaml,
  )
  const url = `http://127.0.0.1:${node.addresses.upstream.port}`
  return { ...node, url, api: new ApiClient(node) }
}

/** A join key for one of the names `pump-*`, unless `terms` say otherwise. */
export async function makeJoinKey({ api }: Pick<EnrollingNode, 'api'>, terms: object = {}) {
  const body = { names: 'pump-*', ...terms }
  return (await api.get<{ key: string }>('createJoinKey', { body })).key
}

/** Returns an SDK token function that enrolls, by default with a new key pair. */
export function enrollAt(
  url: string,
  name: string,
  joinKey = '',
  stateDir = makeStateDir(),
): Enrollment {
  return enroll({ url, name, joinKey, stateDir })
}

/** Starts `n1`, `n2`, …; resolves when each knows all others. */
export async function startEnrollingCluster(count: number, flags: readonly string[] = []) {
  const nodes = [await startEnrollingNode('n1', flags)] as [EnrollingNode, ...EnrollingNode[]]
  const join = `--cluster.join=${formatHostPort(nodes[0].addresses.gossip)}`
  while (nodes.length < count) {
    nodes.push(await startEnrollingNode(`n${nodes.length + 1}`, [join, ...flags]))
  }
  await Promise.all(
    nodes.map(async ({ log }) => log.logged('node advertised an address', 2 * (count - 1))),
  )
  return nodes
}

/** Retries temporary errors, as listeners do. Resolves with `enrolled` or the permanent error. */
export async function outcomeOf(enrollment: Enrollment): Promise<string> {
  return eventually(async () =>
    enrollment().then(
      () => 'enrolled',
      (error: PikoError) => {
        if (error.retryable) throw error
        return error.message
      },
    ),
  )
}

/**
 * Enrolls agents with these names concurrently, round-robin across the nodes. Counts the outcomes.
 */
export async function race(nodes: readonly EnrollingNode[], joinKey: string, names: string[]) {
  const agents = names.map((name, i) => enrollAt(nodes[i % nodes.length]?.url ?? '', name, joinKey))
  const counts: Record<string, number> = {}
  for (const outcome of await Promise.all(agents.map(outcomeOf))) {
    counts[outcome] = (counts[outcome] ?? 0) + 1
  }
  return counts
}
