import { getChildren, type Section, type Setting } from '#io/config/schema/section.ts'

/**
 * Converts settings to their form in the API. Defaults are omitted, and a setting that was read
 * from a file is sent as its content, including a secret.
 */
export function toRequestBody(settings: Section, config: unknown): Record<string, unknown> {
  const entries = getChildren(settings).map(
    ({ key, name, setting }) =>
      [name, toValue(setting, (config as Record<string, unknown>)[key])] as const,
  )
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined))
}

function toValue(setting: Setting, value: unknown): unknown {
  if (setting.node === 'field') {
    if (setting.contentOf !== undefined || value === setting.initial) return undefined
    if (setting.secret === true) return (value as { reveal(): string }).reveal()
    return typeof value === 'number' && setting.type !== 'duration' ? value : setting.format(value)
  }
  const result =
    setting.node === 'section'
      ? toRequestBody(setting, value)
      : (value as unknown[]).map((item) =>
          setting.node === 'items' ? toRequestBody(setting.of, item) : setting.of.format(item),
        )
  return Object.keys(result).length === 0 ? undefined : result
}
