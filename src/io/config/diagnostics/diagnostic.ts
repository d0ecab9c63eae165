import { CodedError } from '#std/errors.ts'

/** A range of characters in a file. Lines and columns are 1-based, as in editors. */
export interface SourceLocation {
  readonly file: string
  readonly line: number
  readonly column: number
  readonly width: number
  /** The text of the source line, with secrets masked. */
  readonly sourceLine: string
}

/** One error in a configuration file or on the command line. */
export interface ConfigDiagnostic extends Partial<SourceLocation> {
  /** The flag, e.g. `--proxy.timeout`, if the value came from the command line. */
  readonly flag?: string
  /** The setting's YAML path, e.g. `proxy.access_log.level`. Empty for the file as a whole. */
  readonly path: string
  /** The message, prefixed with its sections: `proxy: tls: missing cert`. */
  readonly text: string
  /** Identifies an error that a caller handles specially. */
  readonly code?: string
  readonly found?: string
  /** The allowed values. */
  readonly allowed?: string
  /** The closest valid name, for a "did you mean" hint. */
  readonly suggestion?: string
}

/** Thrown when the configuration is invalid. `problems` lists every error. */
export class ConfigError extends CodedError<'config'> {
  override readonly name = 'ConfigError'
  readonly problems: readonly ConfigDiagnostic[]

  constructor(problems: readonly ConfigDiagnostic[]) {
    const moreSuffix = problems.length > 1 ? ` (and ${problems.length - 1} more)` : ''
    super('config', `config: ${problems[0]?.text ?? 'invalid'}${moreSuffix}`)
    this.problems = problems
  }
}
