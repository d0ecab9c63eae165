import { WRITE_RESULT_PROPERTIES } from '../../admin/api/property-schemas.ts'
import type { ApiError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  flag,
  integer,
  list,
  mayBeEmpty,
  object,
  optional,
  dictionary,
  text,
  type InferValue,
} from '../../admin/api/schema.ts'

const recordSchema = dictionary('A record and its version. Treat it as opaque.', { json: {} })

const exportedSchema = object('ExportedRecords', 'A page of replicated records.', {
  records: list(
    'The records on this page, up to about 1 MiB. A page may be empty even if more pages follow.',
    recordSchema,
  ),
  withheld: optional(
    integer(
      'The number of records omitted because they contain private ' +
        'keys and no `seal_key` was given.',
    ),
  ),
  sealed: optional(
    text(
      'The records that contain private keys, as a JSON array encrypted with AES-256-GCM ' +
        'using `seal_key`. The value is base64-encoded and consists of a 12-byte nonce, the ' +
        'ciphertext and a 16-byte authentication tag.',
    ),
  ),
  next: optional(
    text('The `cursor` for the next page, valid on any node. Absent on the last page.'),
  ),
})

const importedSchema = object('ImportedRecords', 'The result of an import.', {
  restored: integer('The number of records written.'),
  unchanged: integer('The number of records that the cluster already had.'),
  changed_since: integer('The number of records skipped because the cluster has a newer version.'),
  deleted_since: integer(
    'The number of records skipped because they were deleted after the backup.',
  ),
  expired: integer('The number of records skipped because they have expired.'),
  unknown_kinds: list(
    "The kinds of imported records that this node's Piko version does not support. Such " +
      'records are stored but have no effect.',
    text('A kind.'),
  ),
  ...WRITE_RESULT_PROPERTIES,
})

export type ExportedDocument = InferValue<typeof exportedSchema>
export type ImportedDocument = InferValue<typeof importedSchema>

interface BackupService {
  exportPage(afterCursor?: string, encryptionKey?: string): Promise<ExportedDocument | ApiError>
  importBatch(
    rawRecords: readonly unknown[],
    shouldOverwrite: boolean,
  ): Promise<ImportedDocument | ApiError>
}

const exportRecords = operation({
  id: 'exportRecords',
  method: 'POST',
  path: '/records/export',
  scope: 'write',
  resource: 'unscoped',
  summary: "Exports one page of the cluster's active records, for a backup.",
  description:
    'The response contains tenant keys in plaintext. `piko backup create` encrypts them with ' +
    'a passphrase.',
  body: object('ExportRequest', 'Selects the page to export.', {
    cursor: optional(
      mayBeEmpty(text('The `next` value from the previous response.', { maxLength: 1_024 })),
    ),
    seal_key: optional(
      mayBeEmpty(
        text('A hex-encoded 32-byte random key, used to encrypt certificate private keys.', {
          pattern: '^[0-9a-f]{64}$',
        }),
      ),
    ),
  }),
  auditFields: ({ cursor }) => ({ page: cursor === undefined ? 'first' : 'further' }),
  response: exportedSchema,
  respond: async (service: BackupService, { body }) =>
    service.exportPage(body.cursor, body.seal_key),
})

const importRecords = operation({
  id: 'importRecords',
  method: 'POST',
  path: '/records/import',
  scope: 'write',
  resource: 'unscoped',
  summary: 'Restores records from a backup.',
  description:
    'If a record already exists, the newer version wins. Nothing is deleted, and the request ' +
    'is idempotent. If any record is malformed, nothing is imported.',
  body: object('ImportRequest', 'A batch of records from a backup.', {
    records: mayBeEmpty(
      list('The records to import. The request body is limited to 512 KiB.', recordSchema),
    ),
    overwrite: optional(
      flag('Whether to also overwrite records that were changed or deleted after the backup.'),
    ),
  }),
  auditFields: ({ records, overwrite = false }) => ({
    records: String(records.length),
    overwrite: String(overwrite),
  }),
  response: importedSchema,
  respond: async (service: BackupService, { body }) =>
    service.importBatch(body.records, body.overwrite ?? false),
})

export const BACKUP_OPERATIONS = [exportRecords, importRecords]
