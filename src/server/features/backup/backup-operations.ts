import { WRITTEN } from '../../admin/api/members.ts'
import { type ApiError, operation } from '../../admin/api/operation.ts'
import {
  flag,
  integer,
  list,
  mayBeEmpty,
  object,
  optional,
  table,
  text,
  type ValueOf,
} from '../../admin/api/schema.ts'

const record = table('A record with its version. Pass it on unchanged.', { json: {} })

const exported = object('ExportedRecords', 'A page of the shared records.', {
  records: list('Up to about 1 MiB of them. A page may be empty before the last one.', record),
  withheld: optional(integer('How many records with private keys were left out: no `seal_key`.')),
  sealed: optional(
    text(
      'The records with private keys: base64 of a nonce (12 bytes), their JSON list under ' +
        'AES-256-GCM with `seal_key`, and the tag (16 bytes).',
    ),
  ),
  next: optional(text('The `cursor` of the next page, at any node; missing on the last one.')),
})

const imported = object('ImportedRecords', 'What became of the records.', {
  restored: integer('How many were written.'),
  unchanged: integer('How many the cluster has already.'),
  changed_since: integer('How many were left out, because the cluster has a later version.'),
  deleted_since: integer('How many were left out, because they were deleted later.'),
  expired: integer('How many were left out, because their time is over.'),
  unknown_kinds: list('Kinds that this node keeps, but does not enforce.', text('A kind.')),
  ...WRITTEN,
})

export type ExportedDocument = ValueOf<typeof exported>
export type ImportedDocument = ValueOf<typeof imported>

interface Source {
  exportPage(after?: string, sealKey?: string): Promise<ExportedDocument | ApiError>
  importBatch(sent: readonly unknown[], overwrites: boolean): Promise<ImportedDocument | ApiError>
}

const exportRecords = operation({
  id: 'exportRecords',
  method: 'POST',
  path: '/records/export',
  scope: 'write',
  summary: 'Reads a page of the shared records that are in force, for a backup.',
  description:
    'The response contains the keys of tenants in plain text. `piko admin export` seals them ' +
    'with a passphrase.',
  body: object('ExportRequest', 'Where the page begins.', {
    cursor: optional(mayBeEmpty(text('`next` of the previous response.', { maxLength: 1_024 }))),
    seal_key: optional(
      mayBeEmpty(
        text('32 random bytes in hexadecimal, which seal the private keys of certificates.', {
          pattern: '^[0-9a-f]{64}$',
        }),
      ),
    ),
  }),
  auditFields: ({ cursor }) => ({ page: cursor === undefined ? 'first' : 'further' }),
  response: exported,
  respond: async (source: Source, { body }) => source.exportPage(body.cursor, body.seal_key),
})

const importRecords = operation({
  id: 'importRecords',
  method: 'POST',
  path: '/records/import',
  scope: 'write',
  summary: 'Restores records of a backup.',
  description:
    'Of two versions of a record the later one stays, and nothing is deleted. A request can be ' +
    'repeated. With a malformed record it changes nothing.',
  body: object('ImportRequest', 'Some records of a backup.', {
    records: mayBeEmpty(list('As many as fit in a body of 512 KiB.', record)),
    overwrite: optional(flag('Whether they replace later changes and deletions, too.')),
  }),
  auditFields: ({ records, overwrite = false }) => ({
    records: String(records.length),
    overwrite: String(overwrite),
  }),
  response: imported,
  respond: async (source: Source, { body }) =>
    source.importBatch(body.records, body.overwrite ?? false),
})

export const BACKUP_OPERATIONS = [exportRecords, importRecords]
