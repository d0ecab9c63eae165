import { createHmac } from 'node:crypto'
import type { ClientBase } from 'pg'
import type { SecretText } from '#io/config/schema/secret-text.ts'
import { errorCode } from '#std/errors.ts'
import { DatabaseError } from './database-health.ts'

const READ_ONLY_CODE = '25006'

/** Returns the fingerprint that identifies a secret in `piko_cluster` without revealing it. */
export function computeFingerprint(secret: SecretText | undefined): string {
  if (secret?.isSet !== true) return 'no-secret'
  return createHmac('sha256', secret.reveal()).update('piko tables').digest('hex').slice(0, 32)
}

/**
 * Rejects unless the tables belong to this node's cluster. A cluster is the set of nodes that share
 * a secret, so `piko_cluster` stores a fingerprint of every secret that the cluster has used
 * (column `mark`). This needs no state on the nodes and survives a dump and restore. The first node
 * to connect claims tables that have no fingerprint.
 *
 * `fingerprints` lists the fingerprint of `cluster.secret` first, then those of `previous_secrets`.
 * If only a previous secret matches, the node stores the current secret's fingerprint too, so
 * ownership follows a secret rotation.
 */
export async function claimTables(
  client: ClientBase,
  fingerprints: readonly string[],
): Promise<void> {
  const [currentFingerprint = ''] = fingerprints
  const readAndVerify = async () => {
    const { rows } = await client.query<{ readonly mark: string }>('SELECT mark FROM piko_cluster')
    if (rows.length === 0 || rows.some(({ mark }) => fingerprints.includes(mark))) return rows
    throw new DatabaseError(
      'other-cluster',
      'its tables belong to a cluster with another cluster.secret',
      'give this cluster its own database or schema. If the tables do belong to this ' +
        'cluster, add the previous secret to cluster.previous_secrets, or take ownership with: ' +
        `TRUNCATE piko_cluster; INSERT INTO piko_cluster VALUES ('${currentFingerprint}')`,
    )
  }
  if ((await readAndVerify()).some(({ mark }) => mark === currentFingerprint)) return
  // The lock ensures that only one of two racing clusters wins. A multi-statement query cannot take
  // parameters, but interpolation is safe because a fingerprint has only letters, digits and
  // dashes.
  const claimSql = `
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
    LOCK piko_cluster IN EXCLUSIVE MODE;
    INSERT INTO piko_cluster SELECT '${currentFingerprint}' FROM piko_cluster
    HAVING count(*) = 0 OR bool_or(mark IN ('${fingerprints.join("', '")}')) ON CONFLICT DO NOTHING`
  await client.query(claimSql).catch((error: unknown) => {
    if (errorCode(error) !== READ_ONLY_CODE) throw error
  })
  await readAndVerify()
}
