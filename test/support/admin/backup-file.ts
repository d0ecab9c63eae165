import { buffer } from 'node:stream/consumers'
import {
  decryptBackup as openedBackup,
  encryptBackup as sealedBackup,
} from '#cli/backup/sealed-backup.ts'

/** The bytes of a backup with these records. */
export async function sealBackup(records: readonly object[], passphrase: string): Promise<Buffer> {
  return buffer(sealedBackup([records], passphrase))
}

/** All records of a backup. */
export async function openBackup(file: Buffer, passphrase: string): Promise<object[]> {
  return [...(await openedBackup(file, passphrase)).records]
}
