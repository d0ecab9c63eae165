import { type Build, isReleaseVersion, isSha256, parseBuild } from '#core/protocol/updates.ts'
import { shapeValidator } from '#std/shape.ts'
import { decodeDocument, signDocument, type UpdateKey } from './signed-document.ts'

const DOCUMENT_TYPE = 'piko rollback statement 1'

/** The key holder's order to take a release back. */
export interface RollbackStatement {
  /** The version of the bad release. */
  readonly version: string
  /** The hashes of its programs. A device that has seen the statement never installs them again. */
  readonly from: readonly string[]
  /** A device that runs the bad release returns to its previous program if that is one of these. */
  readonly to: readonly Build[]
  /** The expiry, in Unix seconds. */
  readonly exp: number
}

export interface SignedRollback {
  readonly statement: RollbackStatement
  readonly keyFingerprint: string
}

export async function signRollback(statement: RollbackStatement, key: UpdateKey): Promise<string> {
  return signDocument(DOCUMENT_TYPE, statement, key)
}

const statementShape = shapeValidator({ version: 'text', from: 'list', to: 'list', exp: 'integer' })

/** Reads what a statement claims, without verifying it. Undefined if it is malformed. */
export function decodeUnverifiedRollback(jws: string): SignedRollback | undefined {
  const document = decodeDocument(DOCUMENT_TYPE, jws)
  const claims = statementShape(document?.claims)
  if (document === undefined || claims === undefined) return undefined
  const { version, from, exp } = claims
  const to = claims.to.map(parseBuild)
  if (!isReleaseVersion(version) || !from.every(isSha256)) return undefined
  if (!to.every((build) => build !== undefined)) return undefined
  return { statement: { version, from, to, exp }, keyFingerprint: document.keyFingerprint }
}

export function allowsReturnTo({ to }: RollbackStatement, previous: Build): boolean {
  return to.some(
    ({ version, sha256 }) => version === previous.version && sha256 === previous.sha256,
  )
}
