import { formatUpdateKeys, parseUpdateKeys } from '#io/release/release-signature.ts'
import { shellQuote } from '#std/shell-quote.ts'
import { readKeyFile } from '../release/read-key-file.ts'
import { UsageError } from '#io/command/usage.ts'

/**
 * Returns the flags that enable updates in a printed install command. The keys come from the
 * operator's own file, never from a node. The install script still comes from a node, which the
 * device therefore trusts while that script runs.
 */
export async function buildUpdateFlags(
  flags: Readonly<Record<'for' | 'updateKey' | 'updateGroup', string>>,
): Promise<string[]> {
  const { updateKey, updateGroup } = flags
  if (updateKey === '') {
    if (updateGroup !== '') throw new UsageError('--update-group needs --update-key')
    return []
  }
  if (flags.for !== 'vm')
    throw new UsageError('--update-key needs --for vm, because containers upgrade by image')
  const keys = await readKeyFile('--update-key', updateKey, parseUpdateKeys)
  // Several keys keep their PEM boundaries, which separate them.
  const omitted = keys.length === 1 ? /-----[A-Z ]+-----|\n/g : /\n/g
  return [
    `--update-key=${shellQuote(formatUpdateKeys(keys).replaceAll(omitted, ''))}`,
    ...(updateGroup === '' ? [] : [`--update-group ${shellQuote(updateGroup)}`]),
  ]
}
