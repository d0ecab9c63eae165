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
interface SectionPlace {
  readonly section: readonly string[]
  readonly at: string | undefined
}

/** Collects a configuration's errors and warnings, so that one run reports all of them. */
export class Diagnostics {
  readonly list: ConfigDiagnostic[] = []
  readonly warnings: ConfigDiagnostic[] = []
  private readonly source: SourceFile | undefined
  /** Display names of list items, by path. */
  private readonly names = new Map<string, string>()

  constructor(source: SourceFile | undefined) {
    this.source = source
  }

  /** Sets the display name of the list item at `path`, for messages about its settings. */
  call(path: readonly string[], name: string): void {
    this.names.set(path.join('.'), name)
  }

  /**
   * Reports an error in the setting at `path`. The message is prefixed with its sections, like a
   * wrapped Go error.
   */
  report(path: readonly string[], sentence: string, origin: Origin, details: Details = {}): void {
    this.list.push(this.describe(path, sentence, origin, details))
  }

  warn(path: readonly string[], sentence: string, origin: Origin): void {
    this.warnings.push(this.describe(path, sentence, origin, {}))
  }

  /** Reports an error in a section as a whole. The section's own name is included in the prefix. */
  reportSection(place: SectionPlace, sentence: string, origin: Origin): void {
    this.list.push(this.describeSection(place, sentence, origin))
  }

  warnOfSection(place: SectionPlace, sentence: string, origin: Origin): void {
    this.warnings.push(this.describeSection(place, sentence, origin))
  }

  private describeSection(
    { section, at }: SectionPlace,
    sentence: string,
    origin: Origin,
  ): ConfigDiagnostic {
    const { text, ...rest } = this.describe([...section, at ?? ''], sentence, origin, {})
    return { ...rest, path: at === undefined ? section.join('.') : rest.path, text }
  }

  private describe(
    path: readonly string[],
    sentence: string,
    origin: Origin,
    details: Details,
  ): ConfigDiagnostic {
    const given = Object.entries(details).filter(([, value]) => value !== undefined)
    return {
      path: path.join('.'),
      text: [...this.spoken(path.slice(0, -1)), sentence].join(': '),
      ...this.placeOf(origin),
      ...(Object.fromEntries(given) as Partial<ConfigDiagnostic>),
    }
  }

  private spoken(path: readonly string[]): string[] {
    return path.map((name, i) => this.names.get(path.slice(0, i + 1).join('.')) ?? name)
  }

  private placeOf(origin: Origin): Partial<ConfigDiagnostic> {
    if (origin === undefined) return this.source === undefined ? {} : { file: this.source.path }
    if ('flag' in origin) return { flag: origin.flag }
    return this.source?.place(origin.range, origin.hide) ?? {}
  }
}
