/** A kind of shared record, whose values have the type `Value`. */
export interface RecordKind<Value extends object> {
  /** Identifies the kind in files and on the wire, in every release. */
  readonly name: string
  /** Checks a value of a file or another node; undefined when it is malformed. */
  readonly parse: (value: unknown) => Value | undefined
  /** How many records of the kind a cluster may have. */
  readonly budget: number
  /** Such records leave a node only for another node, or sealed for a backup. */
  readonly hasPrivateKeys?: boolean
}

export function defineRecordKind<Value extends object>(kind: RecordKind<Value>): RecordKind<Value> {
  return kind
}

/** A record that is in force. */
export interface LiveRecord<Value> {
  readonly key: string
  readonly value: Value
  /** When it ends, in milliseconds since 1970; undefined for never. */
  readonly expiresAtMs?: number | undefined
}

/** What a conditional write puts in the place of a record; without a value, a deletion. */
export interface Replacement<Value> {
  readonly value?: Value
  readonly expiresAtMs?: number | undefined
}

/** The part of a process that enforces a kind of record. */
export interface RecordHandler {
  readonly kind: RecordKind<object>
  /** A record was written on whichever node; undefined when it was deleted or has ended. */
  changed(key: string, record: LiveRecord<object> | undefined): void
}

export function recordHandler<Value extends object>(
  kind: RecordKind<Value>,
  changed: (key: string, record: LiveRecord<Value> | undefined) => void,
): RecordHandler {
  return { kind, changed }
}
