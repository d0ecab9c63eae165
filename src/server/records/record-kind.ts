/** A kind of shared record, whose values have the type `Value`. */
export interface RecordKind<Value extends object> {
  /** Identifies the kind in files and on the wire, in every release. */
  readonly name: string
  /** Validates a value from another node or from storage; undefined if it is malformed. */
  readonly parse: (value: unknown) => Value | undefined
  /** How many records of this kind may be in force. A write beyond that is refused. */
  readonly budget: number
  /** Whether values contain private keys. A backup exports such records only encrypted. */
  readonly hasPrivateKeys?: boolean
  /**
   * Whether a record of this kind takes access away. A node whose clock is far off refuses other
   * records that have an end, but never these. Take their times from `RecordStore.time`.
   */
  readonly takesAccessAway?: boolean
  /** Returns the tenant that owns a record. The record is deleted with that tenant. */
  tenantOf?(key: string, value: Value): string
}

export function defineRecordKind<Value extends object>(kind: RecordKind<Value>): RecordKind<Value> {
  return kind
}

/** A record that is in force: it is neither deleted nor expired. */
export interface LiveRecord<Value> {
  readonly key: string
  readonly value: Value
  /** When it ends, in milliseconds since 1970; undefined for never. */
  readonly expiresAtMs?: number | undefined
}

/** The new content of a record. Without a value, the record is deleted. */
export interface Replacement<Value> {
  readonly value?: Value
  readonly expiresAtMs?: number | undefined
  /**
   * Makes the version follow the previous one by this much, whatever the time. Of two changes that
   * nodes make to the same version, the larger step wins, and not the later clock.
   */
  readonly step?: number | undefined
}

/** The part of a process that enforces a kind of record. */
export interface RecordHandler {
  readonly kind: RecordKind<object>
  /**
   * Called when any node has changed a record. `record` is undefined if it was deleted or has
   * expired.
   */
  changed(key: string, record: LiveRecord<object> | undefined): void
}

export function recordHandler<Value extends object>(
  kind: RecordKind<Value>,
  changed: (key: string, record: LiveRecord<Value> | undefined) => void,
): RecordHandler {
  return { kind, changed }
}
