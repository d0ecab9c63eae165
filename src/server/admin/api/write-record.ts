import { ApiError } from './operation.ts'
import { errorCode, toError } from '../../../std/errors.ts'
import type { RecordErrorCode } from '../../records/record-set.ts'
import type { RecordStore } from '../../records/record-store.ts'

const STATUS = {
  'invalid-key': 400,
  'too-large': 413,
  'too-many': 507,
  'needs-secret': 409,
} as const satisfies Record<RecordErrorCode | 'needs-secret', number>

/**
 * Writes records for an operation of the API. Resolves with whether they outlive a stop of all
 * nodes, or with the refusal.
 */
export async function writeRecord(
  records: Pick<RecordStore, 'saved'>,
  write: () => void,
): Promise<{ readonly durable: boolean } | ApiError> {
  try {
    write()
  } catch (error) {
    const code = errorCode(error)
    if (code === undefined || !(code in STATUS)) throw error
    return new ApiError(STATUS[code as keyof typeof STATUS], toError(error).message)
  }
  return { durable: await records.saved() }
}
