import { revocationKey, type RevokedTokens } from '../../../auth/revoked-tokens.ts'
import { ApiError } from '../../admin/api/operation.ts'
import { unknownTenant } from '../tenants/tenant-operations.ts'
import type {
  RestoredDocument,
  RevocationDocument,
  RevocationsDocument,
  RevokedDocument,
  RevokeRequest,
} from './token-operations.ts'
import type { NewEvent } from '../../events/event.ts'
import type { SharedRecord } from '../../records/record.ts'
import type { RecordStore } from '../../records/record-store.ts'
import { writeRecord } from '../../admin/api/write-record.ts'

export interface TokenRevocationsOptions {
  readonly records: RecordStore
  /** The revocations that the ports of this node look at. */
  readonly revoked: RevokedTokens
  /** Ends the tunnels of this node whose listeners it would refuse now. */
  readonly endRefused: () => void
  readonly isTenant: (id: string) => boolean
  readonly emit: (event: NewEvent) => void
}

/** Operators revoke tokens on any node; each node then enforces it. */
export class TokenRevocations {
  private readonly options: TokenRevocationsOptions

  constructor(options: TokenRevocationsOptions) {
    this.options = options
    options.records.onChange((kind, key) => {
      if (kind === 'revocation') this.enforce(key)
    })
  }

  list(): RevocationsDocument {
    return { revocations: this.options.records.list('revocation').map(documentOf) }
  }

  async revoke({ expiresAtMs, ...revocation }: RevokeRequest): Promise<RevokedDocument | ApiError> {
    const { records, emit, isTenant } = this.options
    const { claim, value, tenantId } = revocation
    if (tenantId !== '' && !isTenant(tenantId)) return unknownTenant(tenantId)
    const id = revocationKey(revocation)
    const written = await writeRecord(records, () =>
      records.put('revocation', id, { sinceMs: Date.now() }, { expiresAtMs }),
    )
    if (written instanceof ApiError) return written
    emit({ type: 'token.revoked', subject: value, tenantId, data: { claim } })
    return { id, ...written }
  }

  async restore(id: string): Promise<RestoredDocument | ApiError | undefined> {
    const { records } = this.options
    if (records.get('revocation', id) === undefined) return undefined
    return writeRecord(records, () => records.delete('revocation', id))
  }

  private enforce(id: string): void {
    const { records, revoked, endRefused } = this.options
    const revocation = records.get('revocation', id)
    if (revocation === undefined) return revoked.delete(id)
    const { value, expiresAtMs = Number.POSITIVE_INFINITY } = revocation
    revoked.set(id, { issuedUntilMs: Number(value?.['sinceMs']), expiresAtMs })
    return endRefused()
  }
}

function documentOf({ key, value, expiresAtMs }: SharedRecord): RevocationDocument {
  return {
    id: key,
    since: new Date(Number(value?.['sinceMs'])).toISOString(),
    ...(expiresAtMs !== undefined && { expires_at: new Date(expiresAtMs).toISOString() }),
  }
}
