/** A kind of replicated record whose values have the type `Value`. */
export interface RecordKind<Value extends object> {
  /** Identifies the kind in files and on the wire. Must not change between releases. */
  readonly name: string
  /** Validates a value from a peer or from storage. Returns undefined if it is malformed. */
  readonly parse: (value: unknown) => Value | undefined
  /** The maximum number of active records of this kind. Writes beyond it are rejected. */
  readonly budget: number
  /**
   * The dotted paths of the fields whose values the audit log may show. Other fields are redacted.
   * Keys are always shown, so they must not be secret.
   */
  readonly auditedFields?: readonly string[]
  /**
   * For a kind that overrides other records: returns the value that is in effect, even if no record
   * of this kind exists. The audit log shows it as the value before a write.
   */
  getEffectiveValue?(records: RecordReader, key: string): Value | undefined
  /** Whether values contain private keys. A backup exports such records only encrypted. */
  readonly hasPrivateKeys?: boolean
  /**
   * Whether records of this kind revoke access. Such records can be written even if the node's
   * clock is badly skewed or no node has storage, unlike other records. Use
   * `RecordStore.getClusterTime` for their timestamps.
   */
  readonly revokesAccess?: boolean
  /** Whether records of this kind are not meant to last, so that they need no storage. */
  readonly isTransient?: boolean
  /** Returns the tenant that owns a record. Deleting the tenant deletes the record too. */
  getTenantId?(key: string, value: Value): string
  /** Returns the tenant that a record is about, if `deleteTenantRecords` must not delete it. */
  getSubjectTenantId?(key: string, value: Value): string
  /**
   * Whether a restore must keep the newer version of a record, even with `overwrite`. `current` is
   * undefined if the record was deleted. The values have not been validated.
   */
  isIrreversible?(
    backedUp: Partial<Value> | undefined,
    current: Partial<Value> | undefined,
  ): boolean
  /** Whether a record applies to this tenant ID, and stays when the tenant is deleted. */
  outlivesTenant?(key: string, tenantId: string): boolean
}

export interface RecordReader {
  get<Value extends object>(kind: RecordKind<Value>, key: string): LiveRecord<Value> | undefined
}

export function defineRecordKind<Value extends object>(kind: RecordKind<Value>): RecordKind<Value> {
  return kind
}

/** An active record, which is neither deleted nor expired. */
export interface LiveRecord<Value> {
  readonly key: string
  readonly value: Value
  /** When the record expires (Unix time in ms). Undefined means never. */
  readonly expiresAtMs?: number | undefined
}

/** The new content of a record. Omit `value` to delete the record. */
export interface RecordUpdate<Value> {
  readonly value?: Value
  readonly expiresAtMs?: number | undefined
  /**
   * Sets the version counter to the previous one plus this step, instead of the current time. If
   * two nodes change the same version concurrently, the larger step wins rather than the later
   * clock.
   */
  readonly step?: number | undefined
}

/** Handles changes to the records of one kind within a process. */
export interface RecordHandler {
  readonly kind: RecordKind<object>
  /**
   * Called when any node changes a record. `record` is undefined if it was deleted or has expired.
   */
  changed(key: string, record: LiveRecord<object> | undefined): void
}

export function recordHandler<Value extends object>(
  kind: RecordKind<Value>,
  changed: (key: string, record: LiveRecord<Value> | undefined) => void,
): RecordHandler {
  return { kind, changed }
}
