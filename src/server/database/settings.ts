import { accessSync, constants, existsSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { orFile } from '../../config/schema/file-fields.ts'
import type { Diagnostic } from '../../config/schema/section.ts'
import { secret, text } from '../../config/schema/text-fields.ts'
import type { SecretText } from '../../config/schema/secret-text.ts'
import { describeError } from '../../std/errors.ts'
import { tlsOf } from './connect.ts'
import { DatabaseUrl } from './database-url.ts'

/** The settings that say where a node stores its state. */
export const stateFields = {
  stateDir: text({
    ifEmpty: 'harmless',
    help:
      'Directory of this node for what must outlive it: tenants made at run time, blocked ' +
      'endpoints, revoked tokens and the counts of usage. Made if missing. Without it or ' +
      'state_url they last as long as one node of the cluster runs.',
  }),
  ...orFile(
    'stateUrl',
    secret({
      ifEmpty: 'harmless',
      followsFile: true,
      allowed: 'a URL, as in postgres://piko:password@db.internal/piko?sslmode=verify-full',
      check: (url) => (url.isSet ? new DatabaseUrl(url.reveal()).mistakes[0] : undefined),
      help:
        'A PostgreSQL database that keeps the same for all nodes, which then need no state_dir. ' +
        'Traffic goes on while it is away.',
    }),
  ),
}

/** Yields the reason why the node could neither use nor create `state_dir`, if there is one. */
export function* stateDirMistakes(stateDir: string): Generator<Diagnostic> {
  if (stateDir === '') return
  const wanted = resolve(stateDir)
  let found = wanted
  while (!existsSync(found) && dirname(found) !== found) found = dirname(found)
  const refusal = (cause: string) => ({ at: 'state_dir', text: `state dir: ${found} ${cause}` })
  try {
    if (!statSync(found).isDirectory()) yield refusal('is not a directory')
    else accessSync(found, found === wanted ? constants.X_OK : constants.W_OK)
  } catch {
    yield refusal('may not be written by this user')
  }
}

/** Yields the parameters of `state_url` and the `PG…` variables that have no effect. */
export function* stateUrlWarnings(url: SecretText): Generator<Diagnostic> {
  if (!url.isSet) return
  for (const warning of new DatabaseUrl(url.reveal()).warnings) {
    yield { at: 'state_url', text: `state url: ${warning}` }
  }
}

/** Yields the reason why the node could not read a file that `state_url` names, if there is one. */
export function* stateUrlFileMistakes(url: SecretText): Generator<Diagnostic> {
  try {
    if (url.isSet) tlsOf(new DatabaseUrl(url.reveal()).values)
  } catch (error) {
    yield { at: 'state_url', text: `state url: ${describeError(error)}` }
  }
}
