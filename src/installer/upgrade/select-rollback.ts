import type { Build } from '#core/protocol/updates.ts'
import { parseUpdateKeys } from '#io/release/release-signature.ts'
import {
  allowsReturnTo,
  decodeUnverifiedRollback,
  type RollbackStatement,
} from '#io/release/rollback-statement.ts'
import { isSignedByAny } from '#io/release/signed-document.ts'
import type { UpdateSettings } from '../install/update-settings.ts'

/** Returns the unexpired statements that a pinned key signed, with the latest expiry first. */
export async function verifyRollbacks(
  rollbacks: readonly string[],
  settings: Pick<UpdateSettings, 'keys'>,
  nowMs: number,
): Promise<RollbackStatement[]> {
  const keys = parseUpdateKeys(settings.keys)
  const statements: RollbackStatement[] = []
  for (const jws of rollbacks) {
    const statement = decodeUnverifiedRollback(jws)?.statement
    if (statement && statement.exp * 1_000 > nowMs && (await isSignedByAny(jws, keys)))
      statements.push(statement)
  }
  return statements.toSorted((a, b) => b.exp - a.exp)
}

/** Returns the statement that takes the installed program back to `previous`, if there is one. */
export function selectRollback(
  statements: readonly RollbackStatement[],
  { installedHash, previous }: { readonly installedHash: string; readonly previous: Build },
): RollbackStatement | undefined {
  return statements.find(
    (statement) => statement.from.includes(installedHash) && allowsReturnTo(statement, previous),
  )
}
