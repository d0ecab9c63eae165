import { createHmac } from 'node:crypto'
import type { ClientBase } from 'pg'
import type { SecretText } from '../../config/schema/secret-text.ts'
import { errorCode } from '../../std/errors.ts'
import { DatabaseError } from './database-health.ts'

const READ_ONLY = '25006'

/** Returns the text by which `piko_cluster` names a secret. It does not give the secret away. */
export function markOf(secret: SecretText | undefined): string {
  if (secret?.isSet !== true) return 'no-secret'
  return createHmac('sha256', secret.reveal()).update('piko tables').digest('hex').slice(0, 32)
}

/**
 * Rejects unless the tables belong to this node's cluster. A cluster is the nodes that share a
 * secret, so `piko_cluster` holds a mark of each secret that it has had. That needs no memory in
 * the nodes, and moves with a dump. The first node claims tables without a mark.
 *
 * `marks` begins with that of `cluster.secret`, and has those of `previous_secrets` after it. A
 * node that is admitted by a previous secret adds the new one, so the tables follow a rotation.
 */
export async function claimTables(client: ClientBase, marks: readonly string[]): Promise<void> {
  const [own = ''] = marks
  const read = async () => {
    const { rows } = await client.query<{ readonly mark: string }>('SELECT mark FROM piko_cluster')
    if (rows.length === 0 || rows.some(({ mark }) => marks.includes(mark))) return rows
    throw new DatabaseError(
      'other-cluster',
      'its tables belong to a cluster with another cluster.secret',
      'give this cluster its own database or schema. If the tables are its own, add the earlier ' +
        'secret to cluster.previous_secrets, or take them over with: ' +
        `TRUNCATE piko_cluster; INSERT INTO piko_cluster VALUES ('${own}')`,
    )
  }
  if ((await read()).some(({ mark }) => mark === own)) return
  // The lock makes one of two clusters the first. Statements that are sent together take no
  // parameters; a mark has only letters, digits and dashes.
  const claim = `
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
    LOCK piko_cluster IN EXCLUSIVE MODE;
    INSERT INTO piko_cluster SELECT '${own}' FROM piko_cluster
    HAVING count(*) = 0 OR bool_or(mark IN ('${marks.join("', '")}')) ON CONFLICT DO NOTHING`
  await client.query(claim).catch((error: unknown) => {
    if (errorCode(error) !== READ_ONLY) throw error
  })
  await read()
}
