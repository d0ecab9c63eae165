import { existsSync, readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { path } from '#io/config/schema/file-fields.ts'
import { flag } from '#io/config/schema/number-fields.ts'
import { readText } from '#io/config/schema/read-text.ts'
import { section } from '#io/config/schema/section.ts'
import { describeStrayCharacters } from '#io/config/schema/text-fields.ts'
import { writeAtomically } from '#io/files/atomic-write.ts'
import type {
  ExportedDocument,
  ImportedDocument,
} from '#server/features/backup/backup-operations.ts'
import { mergeWriteResults } from '#server/state/records/record-backend.ts'
import { generateExportKey, decryptRecords } from '#server/state/records/store/sealed-records.ts'
import { describeError } from '#std/errors.ts'
import {
  type DecryptedBackup,
  decryptBackup,
  encryptBackup,
  findPassphraseMistake,
} from '../backup/sealed-backup.ts'
import type { Command, CommandContext } from '#io/command/command.ts'
import { customCommand } from '../api/api-command.ts'
import { callApi } from '../api/admin-client.ts'
import type { ApiConfig } from '../api/settings.ts'
import { UsageError } from '#io/command/usage.ts'

const PASSPHRASE_VARIABLE = 'PIKO_BACKUP_PASSPHRASE'
const PASSPHRASE_CHARACTERS_MIN = 12
/** Maximum size of an import batch, just below the API's request body limit of 512 KiB. */
const BATCH_BYTES_MAX = 500 * 1024
/**
 * Maximum number of records per import batch. A node serves no traffic while it imports a batch, so
 * batches must be small.
 */
const BATCH_RECORDS_MAX = 1_000

/** A backup contains no tombstones, so nodes cannot tell which restored records were deleted. */
const RESTORE_WARNING =
  'piko: warning: devices, join keys, tenants, rules and shares that were removed or revoked ' +
  'after the backup may have been restored; review them, and reapply any revocations and blocks ' +
  'that the cluster has lost\n'

/**
 * There is no flag for the passphrase itself, because other users on the host can read the command
 * line.
 */
const passphraseFile = path({
  ifEmpty: 'harmless',
  help: `File containing the passphrase. If unset, the ${PASSPHRASE_VARIABLE} variable is used.`,
})

const exportCommand = customCommand({
  name: 'backup create',
  arguments: '<file>',
  summary: 'Back up rules, devices, tenants and other run-time state',
  description:
    'Writes all active records to a new file that only you can read, encrypted with a ' +
    'passphrase. Requires a token with write access, since records contain keys. ' +
    'Configuration, key and users files are not included.',
  examples: ['piko.backup --passphrase-file passphrase.txt'],
  routes: ['POST /records/export'],
  flags: section({ passphraseFile }),
  async run({ config, flags, id: file, context, output }) {
    const passphrase = readPassphrase(flags.passphraseFile, context)
    if (passphrase.length < PASSPHRASE_CHARACTERS_MIN) {
      throw new UsageError(
        `the passphrase must be at least ${PASSPHRASE_CHARACTERS_MIN} characters long`,
      )
    }
    const existsMessage = `${file} already exists and will not be overwritten`
    if (existsSync(file)) throw new UsageError(existsMessage)
    if (!existsSync(dirname(file)))
      throw new UsageError(`the directory ${dirname(file)} does not exist`)
    const summary = { file, records: 0 }
    const pages = exportPages(config, (count) => (summary.records += count))
    const content = encryptBackup(pages, passphrase)
    const isWritten = await writeAtomically(file, content, { keepsExisting: true })
    if (!isWritten) throw new Error(existsMessage)
    output.written('backup created', summary)
  },
})

const importCommand = customCommand({
  name: 'backup restore',
  arguments: '<file>',
  summary: 'Restore a backup of the shared records',
  description:
    'Verifies the whole file, then adds its records to the cluster. Records that were ' +
    'changed since the backup, or deleted in the last 30 days, are skipped. Nothing is ' +
    'deleted, and it is safe to repeat an import.',
  examples: ['piko.backup --passphrase-file passphrase.txt'],
  routes: ['POST /records/import'],
  flags: section({
    passphraseFile,
    overwrite: flag({
      help:
        'Also restore records that were changed or deleted since the backup, except devices ' +
        'that are still revoked or were replaced.',
    }),
  }),
  async run({ config, flags, id: file, context, output }) {
    const backup = await readBackup(file, readPassphrase(flags.passphraseFile, context))
    const results = await importRecords(config, backup, flags.overwrite)
    const { unknown_kinds: unknownKinds, ...total } = sumResults(results)
    output.written('backup restored', total)
    if (total.restored > 0) context.warn(RESTORE_WARNING)
    if (total.changed_since + total.deleted_since > 0) {
      const skipped = flags.overwrite
        ? 'records of deleted tenants and replaced devices were skipped, so that their access ' +
          'does not return'
        : 'records that were changed or deleted since the backup were skipped; --overwrite ' +
          'restores them'
      context.warn(`piko: warning: ${skipped}\n`)
    }
    for (const kind of unknownKinds) {
      context.warn(
        `piko: warning: the backup contains records of kind ${kind}, which the node does not ` +
          'recognize; they were stored anyway\n',
      )
    }
  },
})

function readPassphrase(file: string, context: CommandContext): string {
  const content = file === '' ? { text: context.env[PASSPHRASE_VARIABLE] ?? '' } : readText(file)
  if ('refused' in content) throw new UsageError(`${file} ${content.refused}`)
  const passphrase = content.text.replace(/[\r\n]+$/, '')
  const stray = describeStrayCharacters(passphrase)
  if (stray !== undefined) {
    context.warn(
      `piko: warning: the passphrase in ${file || PASSPHRASE_VARIABLE} ${stray}; ` +
        'this counts as part of the passphrase\n',
    )
  }
  if (passphrase !== '') return passphrase
  throw new UsageError(`a passphrase is required; use --passphrase-file or ${PASSPHRASE_VARIABLE}`)
}

async function* exportPages(
  config: ApiConfig,
  onRecords: (count: number) => void,
): AsyncGenerator<object[]> {
  const apiCall = {
    operation: 'export the records',
    method: 'POST',
    path: 'records/export',
  } as const
  const fetchPage = async (body: Record<string, unknown>) =>
    (await callApi(config, { ...apiCall, body })) as ExportedDocument
  const key = generateExportKey()
  let cursor: string | undefined
  do {
    // A node exports some records only in encrypted form, for which it needs `seal_key`.
    const page = await fetchPage({ cursor, seal_key: key })
    const decryptedRecords = page.sealed === undefined ? [] : decryptRecords(page.sealed, key)
    const records = decryptedRecords.concat(page.records)
    onRecords(records.length)
    yield records
    cursor = page.next
  } while (cursor !== undefined)
}

async function readBackup(file: string, passphrase: string): Promise<DecryptedBackup> {
  try {
    const bytes = readFileSync(file)
    return await decryptBackup(bytes, passphrase).catch(async (error: unknown) => {
      throw (await findPassphraseMistake(bytes, passphrase)) ?? error
    })
  } catch (error) {
    // oxlint-disable-next-line preserve-caught-error -- the text contains that of the cause
    throw new Error(`failed to import ${file}: ${describeError(error)}; nothing was changed`)
  }
}

async function importRecords(config: ApiConfig, backup: DecryptedBackup, overwrite: boolean) {
  const results: ImportedDocument[] = []
  let count = 0
  for (const batch of splitIntoBatches(backup.records)) {
    const operation = `import the records (${count} of ${backup.count} imported)`
    const body = { records: batch, overwrite }
    const apiCall = { operation, method: 'POST', path: 'records/import', body } as const
    results.push((await callApi(config, apiCall)) as ImportedDocument)
    count += batch.length
  }
  return results
}

/**
 * Splits the records into batches. Always yields at least one, so that an empty backup also gets a
 * response from the node.
 */
function* splitIntoBatches(records: Iterable<object>): Generator<object[]> {
  let batch: object[] = []
  let byteLength = 0
  for (const record of records) {
    const recordBytes = Buffer.byteLength(JSON.stringify(record)) + 1
    if (batch.length === BATCH_RECORDS_MAX || byteLength + recordBytes > BATCH_BYTES_MAX) {
      yield batch
      batch = []
      byteLength = 0
    }
    batch.push(record)
    byteLength += recordBytes
  }
  yield batch
}

function sumResults(results: readonly ImportedDocument[]): ImportedDocument {
  const sum = (count: (result: ImportedDocument) => number) =>
    results.reduce((total, result) => total + count(result), 0)
  return {
    restored: sum((result) => result.restored),
    unchanged: sum((result) => result.unchanged),
    changed_since: sum((result) => result.changed_since),
    deleted_since: sum((result) => result.deleted_since),
    expired: sum((result) => result.expired),
    unknown_kinds: [...new Set(results.flatMap((result) => result.unknown_kinds))],
    ...mergeWriteResults(results),
  }
}

export const COMMANDS: readonly Command[] = [exportCommand, importCommand]
