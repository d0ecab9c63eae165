type FieldValues = Readonly<Record<string, unknown>>

/** The changed fields of one record. `before` is null for a creation, `after` for a deletion. */
export interface AuditChange {
  readonly kind: string
  readonly key: string
  readonly before: FieldValues | null
  readonly after: FieldValues | null
}

export interface AuditChanges {
  readonly changes: readonly AuditChange[]
  /** The number of written records that did not fit into `changes`. */
  readonly changes_omitted?: number
}

/** Formats the changes of an `admin.action` event for the CLI and the dashboard, one per line. */
export function formatAuditChanges(data: Partial<AuditChanges>): string[] {
  const { changes = [], changes_omitted: omittedCount } = data
  const lines = changes.map(({ kind, key, before, after }) => {
    const sides = [before, after].filter((side) => side !== null)
    const fields = Object.keys({ ...before, ...after }).map((name) => {
      const values = sides.map((side) => (name in side ? JSON.stringify(side[name]) : 'unset'))
      return `${name}: ${values.join(' -> ')}`
    })
    const verb = before === null ? 'created' : after === null ? 'deleted' : 'changed'
    return `${verb} ${kind} ${key}${fields.length > 0 ? ` (${fields.join(', ')})` : ''}`
  })
  return omittedCount === undefined ? lines : [...lines, `${omittedCount} more not shown`]
}
