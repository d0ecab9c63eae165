import {
  isLabel,
  LABEL_CHARACTERS_MAX,
  LABEL_KEY,
  LABELS_MAX,
} from '#core/protocol/agent-announcement.ts'
import { defineField, type FieldKind } from '../config/schema/field.ts'
import { list, type List } from '../config/schema/section.ts'

/** A listener label, such as `version=canary`. */
export type Label = readonly [name: string, value: string]

interface LabelListOptions {
  readonly ifEmpty?: 'harmless' | 'refused'
  readonly help: string
  readonly required?: boolean
}

const LABEL: FieldKind<Label> = {
  type: 'label',
  allowed:
    'name=value, where the name has up to 32 characters (a-z, 0-9, _, . and -) and the value ' +
    `has up to ${LABEL_CHARACTERS_MAX} characters`,
  empty: ['', ''],
  json: { type: 'string', pattern: `${LABEL_KEY.source.slice(0, -1)}=` },
  parse(text, name) {
    const equalsIndex = text.indexOf('=')
    const label = [text.slice(0, equalsIndex), text.slice(equalsIndex + 1)] as const
    return equalsIndex > 0 && isLabel(...label)
      ? { value: label }
      : { refused: `${name} is not a valid label` }
  },
  format: ([name, value]) => (name === '' ? '' : `${name}=${value}`),
}

/**
 * Defines a setting that holds a list of labels, used either to label a listener or as a label
 * selector.
 */
export function labelList(options: LabelListOptions): List<Label> {
  const { help, required = false, ifEmpty = 'harmless' } = options
  return list({
    ifEmpty,
    of: defineField(LABEL, { help: 'A label.' }),
    help,
    required,
    check(labels) {
      if (labels.length > LABELS_MAX) return `at most ${LABELS_MAX} labels are allowed`
      const names = labels.map(([name]) => name)
      const duplicate = names.find((name, i) => names.indexOf(name) !== i)
      return duplicate === undefined ? undefined : `duplicate label ${duplicate}`
    },
  })
}
