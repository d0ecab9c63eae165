import { accessSync, constants, existsSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { withFileVariant } from '#io/config/schema/file-fields.ts'
import type { Diagnostic } from '#io/config/schema/section.ts'
import { secret, text } from '#io/config/schema/text-fields.ts'
import type { SecretText } from '#io/config/schema/secret-text.ts'
import { describeError } from '#std/errors.ts'
import { buildTlsOptions } from './connect.ts'
import { DatabaseUrl } from './database-url.ts'

/** The settings for where a node persists its state. */
export const stateFields = {
  stateDir: text({
    ifEmpty: 'harmless',
    help:
      'Directory where this node persists its state: tenants created at runtime, blocked ' +
      'endpoints, revoked tokens and usage counters. Created if missing. Without this or ' +
      'state_url, the state is lost once all nodes have stopped.',
  }),
  ...withFileVariant(
    'stateUrl',
    secret({
      ifEmpty: 'harmless',
      followsFile: true,
      allowed: 'a URL, such as postgres://piko:password@db.internal/piko?sslmode=verify-full',
      check: (url) => (url.isSet ? new DatabaseUrl(url.reveal()).errors[0] : undefined),
      help:
        'URL of a PostgreSQL database that stores the state for all nodes, as an alternative ' +
        'to state_dir. Nodes keep serving traffic while the database is down.',
    }),
  ),
}

/** Yields a validation error if the node can neither use nor create `state_dir`. */
export function* validateStateDir(stateDir: string): Generator<Diagnostic> {
  if (stateDir === '') return
  const targetPath = resolve(stateDir)
  let existingPath = targetPath
  while (!existsSync(existingPath) && dirname(existingPath) !== existingPath)
    existingPath = dirname(existingPath)
  const toDiagnostic = (cause: string) => ({
    at: 'state_dir',
    text: `state dir: ${existingPath} ${cause}`,
  })
  try {
    if (!statSync(existingPath).isDirectory()) yield toDiagnostic('is not a directory')
    else accessSync(existingPath, existingPath === targetPath ? constants.X_OK : constants.W_OK)
  } catch {
    yield toDiagnostic('is not writable by this user')
  }
}

/** Yields warnings for `state_url` parameters and `PG…` variables that have no effect. */
export function* stateUrlWarnings(url: SecretText): Generator<Diagnostic> {
  if (!url.isSet) return
  for (const warning of new DatabaseUrl(url.reveal()).warnings) {
    yield { at: 'state_url', text: `state url: ${warning}` }
  }
}

/** Yields a validation error if a file referenced by `state_url` cannot be read. */
export function* validateStateUrlFiles(url: SecretText): Generator<Diagnostic> {
  try {
    if (url.isSet) buildTlsOptions(new DatabaseUrl(url.reveal()).values)
  } catch (error) {
    yield { at: 'state_url', text: `state url: ${describeError(error)}` }
  }
}
