import type { Diagnostics } from '../diagnostics/diagnostics.ts'
import type { Field } from '../schema/field.ts'
import type { ChildSetting } from '../schema/section.ts'
import type { Environment } from './expand-env.ts'
import type { SectionOrigins } from './file-contents.ts'
import { getDisplayName, type SettingPath } from './setting-path.ts'

/**
 * Fills in settings from their environment variables if no flag or file sets them. A token in the
 * environment is tied to the URL in the environment: if a flag or file sets a URL with another
 * origin, the token is not used.
 */
export class VariableDefaults {
  private readonly env: Environment
  private readonly diagnostics: Diagnostics
  /**
   * Names of the environment variables, such as PIKO_URL, whose URL a flag or file has replaced
   * with a URL of a different origin.
   */
  private readonly overriddenUrls = new Set<string>()

  constructor(env: Environment, diagnostics: Diagnostics) {
    this.env = env
    this.diagnostics = diagnostics
  }

  /** Fills in one section's values. Must run after values from `_file` settings are resolved. */
  apply(
    children: readonly ChildSetting[],
    values: Record<string, unknown>,
    origins: SectionOrigins,
  ): void {
    for (const child of children) {
      const { key, setting } = child
      if (setting.node !== 'field' || setting.options.variable === undefined) continue
      const { variable } = setting.options
      const text = this.env[variable]
      const allowsEmpty = (setting.options.ifEmpty ?? 'harmless') === 'harmless'
      if (text === undefined || (text === '' && allowsEmpty)) continue
      const settingPath = origins.getSettingPath(child)
      const isExplicit = origins.getFlag(child) !== undefined || settingPath.node?.kind === 'text'
      if (!isExplicit && values[key] === setting.initial) {
        if (allowsEmpty || text.trim() !== '') {
          values[key] = this.read(setting, settingPath, { variable, text })
        } else {
          const message = `${variable} is empty; provide a value, or unset it`
          this.diagnostics.report(settingPath.path, message, { flag: variable })
        }
      } else if (
        setting.type === 'url' &&
        getUrlOrigin(values[key] as string) !== getUrlOrigin(text)
      ) {
        this.overriddenUrls.add(variable)
      }
    }
  }

  private read(
    field: Field<unknown>,
    settingPath: SettingPath,
    { variable, text }: { readonly variable: string; readonly text: string },
  ): unknown {
    const { sentTo } = field.options
    const origin = { flag: variable }
    if (sentTo !== undefined && this.overriddenUrls.has(sentTo)) {
      const message =
        `${variable} is not used: that token is only for the URL in ${sentTo}, but a flag or ` +
        `the configuration file sets a different URL; unset ${sentTo} to use the token anyway`
      this.diagnostics.warn(settingPath.path, message, origin)
      return field.initial
    }
    const parseResult = field.parse(
      field.type === 'url' ? toHttpUrl(text) : text,
      getDisplayName(settingPath),
    )
    if ('value' in parseResult) return parseResult.value
    this.diagnostics.report(settingPath.path, parseResult.refused, origin, {
      allowed: field.allowed,
    })
    return field.initial
  }
}

/**
 * Converts ws and wss URLs to http and https. The SDK reads the same variables and accepts both.
 */
function toHttpUrl(url: string): string {
  return url.replace(/^ws(?=s?:)/i, 'http')
}

/** Returns the URL's scheme, host and port. */
function getUrlOrigin(url: string): string {
  return URL.canParse(url) ? new URL(toHttpUrl(url)).origin : url
}
