import { maskUrl } from '#std/mask-url.ts'
import { shellQuote } from '#std/shell-quote.ts'
import { formatInput } from './form-input.ts'
import type { Values } from './form-operation.ts'
import type { FormSpec } from './form-spec.ts'

export interface FormCommand {
  readonly text: string
  /** The files and environment variables that the command reads. */
  readonly inputs: readonly string[]
}

/** Builds the CLI command for a form's values. Secrets become files or environment variables. */
export function buildCommand(spec: FormSpec, formValues: Values): FormCommand {
  const { command = spec.command, values = formValues } = spec.adaptCommand?.(formValues) ?? {}
  const inputs: string[] = []
  const flags = Object.entries(values).flatMap(([name, value]) => {
    const text = formatInput(value)
    if (name === spec.argument || text === '') return []
    const flag = `--${name.replaceAll('_', '-')}`
    const file = spec.fields?.[name]?.file
    if (file !== undefined) {
      inputs.push(`${name} from the file ${file.name}`)
      return `${file.flag} ${file.name}`
    }
    if (/(_url|jwks\.endpoint)$/.test(name) && maskUrl(text) !== text) {
      const variable = `$${name.toUpperCase().replaceAll('.', '_')}`
      inputs.push(`${name} from ${variable}`)
      return `${flag} "${variable}"`
    }
    if (value === true) return flag
    const items = Array.isArray(value) ? [value.join(',')] : text.split('\n')
    return items.map((item) => `${flag}${item.startsWith('-') ? '=' : ' '}${shellQuote(item)}`)
  })
  if (spec.argument === undefined) return { text: ['piko', command, ...flags].join(' '), inputs }
  const id = formatInput(values[spec.argument])
  // Without a name, the placeholder is invalid on purpose, so the command cannot be run as is.
  const argument = shellQuote(id || `<${spec.argument}>`)
  const words = id.startsWith('-') ? [...flags, '--', argument] : [argument, ...flags]
  return { text: ['piko', command, ...words].join(' '), inputs }
}
