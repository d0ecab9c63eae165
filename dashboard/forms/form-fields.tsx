import type { JSX } from 'preact'
import { useId } from 'preact/hooks'
import { splitCommaList } from '../parts/dialog.tsx'
import { type Edits, formatInput, getLabel, isRequired } from './form-input.ts'
import type { FormField } from './form-operation.ts'
import type { FormSpec } from './form-spec.ts'

interface InputProps {
  readonly spec: FormSpec
  readonly edits: Edits
  readonly onEdit: (name: string, text: string) => void
}

/** Shows the primary fields in the order of the spec, and all others under "Advanced". */
export function FormFields(props: InputProps & { fields: readonly FormField[] }): JSX.Element {
  const { spec } = props
  const fields = props.fields.filter(({ name }) => !(name in (spec.fixed ?? {})))
  const primary = Object.entries(spec.fields ?? {}).flatMap(([key, { label }]) =>
    fields.filter(({ name }) => name === key && label !== undefined),
  )
  const advanced = fields.filter((field) => !primary.includes(field))
  const setCount = advanced.filter((field) => getText(props, field) !== '').length
  const render = (group: readonly FormField[]): JSX.Element => (
    <div class="fields">
      {group.map((field) => (
        <FieldInput key={field.name} {...props} field={field} />
      ))}
    </div>
  )
  return (
    <>
      {primary.length > 0 && render(primary)}
      {advanced.length > 0 && (
        <details>
          <summary>Advanced{setCount > 0 && ` (${setCount} set)`}</summary>
          {render(advanced)}
        </details>
      )}
    </>
  )
}

function getText({ spec, edits }: InputProps, { name }: FormField): string {
  return edits[name] ?? formatInput(spec.initial?.[name])
}

function FieldInput(props: InputProps & { field: FormField }): JSX.Element {
  const { spec, field, onEdit } = props
  const { name, schema } = field
  const id = useId()
  const { hint = schema.description?.replaceAll('`', ''), choices } = spec.fields?.[name] ?? {}
  const label = getLabel(spec, name)
  const text = getText(props, field)
  const options = schema.items?.enum
  const description = (
    <span class="label" id={`${id}-hint`}>
      {hint} {schema.type === 'array' && !options && 'Separate entries with commas.'}
    </span>
  )
  if (options === undefined) {
    return (
      <div class={`field ${schema.type}`}>
        <label for={id}>{label}</label>
        <Control {...props} id={id} />
        {description}
      </div>
    )
  }
  const selected = splitCommaList(text)
  const toggle = (toggled: string): void =>
    onEdit(name, formatInput(options.filter((one) => selected.includes(one) !== (one === toggled))))
  return (
    <fieldset aria-describedby={`${id}-hint`}>
      <legend>{label}</legend>
      {options.map((one) => (
        <label key={one}>
          <input type="checkbox" checked={selected.includes(one)} onChange={() => toggle(one)} />
          {choices?.[one] ?? one}
        </label>
      ))}
      {description}
    </fieldset>
  )
}

function Control(props: InputProps & { field: FormField; id: string }): JSX.Element {
  const { spec, field, id, onEdit } = props
  const { name, schema } = field
  const value = getText(props, field)
  const identity = { id, 'aria-describedby': `${id}-hint` }
  if (schema.type === 'boolean') {
    const toggle = (): void => onEdit(name, formatInput(value === ''))
    return <input {...identity} type="checkbox" checked={value !== ''} onChange={toggle} />
  }
  const attributes = {
    ...identity,
    value,
    required: isRequired(spec, field),
    spellcheck: false,
    autocomplete: 'off',
    autocapitalize: 'off' as const,
    onInput: ({
      currentTarget: input,
    }: {
      currentTarget: Pick<HTMLInputElement, 'value' | 'setCustomValidity'>
    }) => {
      // The `pattern` attribute has a stricter syntax than JSON Schema.
      const text = input.value.trim()
      const isValid =
        text === '' || name !== spec.argument || new RegExp(schema.pattern ?? '').test(text)
      input.setCustomValidity(
        isValid ? '' : 'This name is too long, or has a character that is not allowed.',
      )
      onEdit(name, input.value)
    },
  }
  if (schema.enum !== undefined) {
    return (
      <select {...attributes}>
        {schema.enum.map((option) => (
          <option key={option}>{option}</option>
        ))}
      </select>
    )
  }
  const isMultiline = schema.type === 'object' || spec.fields?.[name]?.file !== undefined
  return isMultiline ? <textarea {...attributes} rows={3} /> : <input {...attributes} />
}
