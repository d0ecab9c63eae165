import { LABEL_CHARACTERS_MAX, LABEL_KEY } from '#core/protocol/agent-announcement.ts'
import { compareNaturally } from '#std/natural-order.ts'

type Labels = Readonly<Record<string, string>>

export interface LabelRow {
  readonly name: string
  /**
   * The label value. Undefined if it differs between the selected agents and the operator hasn't
   * entered a new value.
   */
  readonly value: string | undefined
  /** Whether the value differed between the selected agents when the editor opened. */
  readonly differs?: boolean
}

/** Builds one row for each label name that any of the agents has. */
export function buildLabelRows(agentLabels: readonly Labels[]): LabelRow[] {
  const labelMaps = agentLabels.map((labels) => new Map(Object.entries(labels)))
  const names = new Set(labelMaps.flatMap((labels) => [...labels.keys()]))
  return [...names].toSorted(compareNaturally).map((name) => {
    const [value, ...otherValues] = new Set(labelMaps.map((labels) => labels.get(name)))
    return otherValues.length === 0 ? { name, value } : { name, value: undefined, differs: true }
  })
}

/**
 * Compares the label rows before and after editing, and returns a function that applies the same
 * changes to any agent's labels. Returns undefined if nothing changed. Throws if a row is not a
 * valid label.
 */
export function createLabelEdit(
  initialRows: readonly LabelRow[],
  editedRows: readonly LabelRow[],
): ((labels: Labels) => Labels) | undefined {
  const rows = new Map<string, string | undefined>()
  for (const { name: rawName, value } of editedRows) {
    const name = rawName.trim()
    if (name === '' && value === '') continue
    const error = rows.has(name)
      ? `two labels are named “${name}”`
      : validateLabel(name, value ?? '')
    if (error !== undefined) throw new Error(error)
    rows.set(name, value)
  }
  const removedNames = new Set(
    initialRows.map(({ name }) => name).filter((name) => !rows.has(name)),
  )
  const changedLabels = [...rows].flatMap(([name, value]) => {
    const isUnchanged = initialRows.some((row) => row.name === name && row.value === value)
    return isUnchanged || value === undefined ? [] : [[name, value] as const]
  })
  if (removedNames.size + changedLabels.length === 0) return undefined
  return (labels) => {
    const remainingLabels = Object.entries(labels).filter(([name]) => !removedNames.has(name))
    return Object.fromEntries([...remainingLabels, ...changedLabels])
  }
}

function validateLabel(name: string, value: string): string | undefined {
  if (!LABEL_KEY.test(name)) {
    return (
      `the name “${name}” must start with a-z and contain at most 32 characters from a-z, ` +
      '0-9, _, . and -'
    )
  }
  if (value.length <= LABEL_CHARACTERS_MAX) return undefined
  return `the value of ${name} is longer than ${LABEL_CHARACTERS_MAX} characters`
}
