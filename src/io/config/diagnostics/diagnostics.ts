import type { ConfigDiagnostic } from './diagnostic.ts'
import type { Redaction, Range, SourceFile } from './source-file.ts'

/** Where a value came from: a flag or a range in the file. Undefined if the value is not set. */
export type Origin =
  | { readonly flag: string }
  | { readonly range: Range; readonly hide?: Redaction }
  | undefined

/** Optional details that accompany a diagnostic's message. */
export interface Details {
  readonly found?: string | undefined
  readonly allowed?: string | undefined
  readonly suggestion?: string | undefined
}

/** A section, and optionally the name of the offending setting in it. */
interface SectionLocation {
  readonly section: readonly string[]
  readonly at: string | undefined
}

/** Collects a configuration's errors and warnings, so that one run reports all of them. */
export class Diagnostics {
  readonly list: ConfigDiagnostic[] = []
  readonly warnings: ConfigDiagnostic[] = []
  private readonly source: SourceFile | undefined
  /** Display names of list items, by path. */
  private readonly itemNamesByPath = new Map<string, string>()

  constructor(source: SourceFile | undefined) {
    this.source = source
  }

  /** Sets the display name of the list item at `path`, for messages about its settings. */
  setItemName(path: readonly string[], name: string): void {
    this.itemNamesByPath.set(path.join('.'), name)
  }

  /**
   * Reports an error in the setting at `path`. The message is prefixed with the enclosing section
   * names, as in `proxy: tls: missing cert`.
   */
  report(path: readonly string[], message: string, origin: Origin, details: Details = {}): void {
    this.list.push(this.describe(path, message, origin, details))
  }

  warn(path: readonly string[], message: string, origin: Origin): void {
    this.warnings.push(this.describe(path, message, origin, {}))
  }

  /** Reports an error in a section as a whole. The section's own name is included in the prefix. */
  reportSection(location: SectionLocation, message: string, origin: Origin, code?: string): void {
    const diagnostic = this.describeSection(location, message, origin)
    this.list.push(code === undefined ? diagnostic : { ...diagnostic, code })
  }

  warnSection(location: SectionLocation, message: string, origin: Origin): void {
    this.warnings.push(this.describeSection(location, message, origin))
  }

  private describeSection(
    { section, at }: SectionLocation,
    message: string,
    origin: Origin,
  ): ConfigDiagnostic {
    const { text, ...rest } = this.describe([...section, at ?? ''], message, origin, {})
    return { ...rest, path: at === undefined ? section.join('.') : rest.path, text }
  }

  private describe(
    path: readonly string[],
    message: string,
    origin: Origin,
    details: Details,
  ): ConfigDiagnostic {
    const definedDetails = Object.entries(details).filter(([, value]) => value !== undefined)
    const sections = this.toDisplayNames(path.slice(0, -1))
    return {
      path: path.join('.'),
      text: [...sections, message].join(': '),
      ...this.locate(origin),
      ...(Object.fromEntries(definedDetails) as Partial<ConfigDiagnostic>),
    }
  }

  private toDisplayNames(path: readonly string[]): string[] {
    return path.map((name, i) => this.itemNamesByPath.get(path.slice(0, i + 1).join('.')) ?? name)
  }

  private locate(origin: Origin): Partial<ConfigDiagnostic> {
    if (origin === undefined) return this.source === undefined ? {} : { file: this.source.path }
    if ('flag' in origin) return { flag: origin.flag }
    return this.source?.locate(origin.range, origin.hide) ?? {}
  }
}
