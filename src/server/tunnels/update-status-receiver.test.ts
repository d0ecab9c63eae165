import { beforeEach, expect, test, vi } from 'vitest'
import { STATUS_INTERVAL_MIN_MS, STATUS_PREFIX } from '#core/protocol/update-status.ts'
import { RECEIVE_TIMEOUT_MS } from './tunnel-token.ts'
import { UpdateStatusReceiver } from './update-status-receiver.ts'

const STATUS = { group: 'canary', bucket: 1, keys: [] }
const MESSAGE = STATUS_PREFIX + Buffer.from(JSON.stringify(STATUS)).toString('base64url')

beforeEach(() => {
  vi.useFakeTimers()
  return () => vi.useRealTimers()
})

function createReceiver() {
  const handler = { onRenewalMessage: vi.fn(), onProtocolViolation: vi.fn() }
  const receiver = new UpdateStatusReceiver('malformed', handler)
  /** Opens a stream. Without a message, the stream stays open. */
  const open = (message?: string) => {
    const attach = (reader) => {
      if (message === undefined) return
      reader.data(Buffer.from(message))
      reader.end()
    }
    receiver.accepted({ attach, consumed() {}, finish() {}, reset() {} })
  }
  return { ...handler, receiver, open }
}

test('UpdateStatusReceiver: limits the rate of reports, independently of renewals', () => {
  const { open, receiver, onProtocolViolation, onRenewalMessage } = createReceiver()
  open(MESSAGE)
  open('Bearer x')
  vi.advanceTimersByTime(STATUS_INTERVAL_MIN_MS)
  open(MESSAGE)
  expect(receiver.status).toEqual(STATUS)
  expect(onRenewalMessage.mock.calls).toEqual([[expect.anything(), 'Bearer x']])
  expect(onProtocolViolation).not.toHaveBeenCalled()
  open(MESSAGE)
  expect(onProtocolViolation).toHaveBeenCalledOnce()
})

test('UpdateStatusReceiver: allows two open streams, and times them out', () => {
  const { open, onProtocolViolation } = createReceiver()
  open()
  vi.advanceTimersByTime(RECEIVE_TIMEOUT_MS)
  open()
  open()
  expect(onProtocolViolation).not.toHaveBeenCalled()
  open()
  expect(onProtocolViolation).toHaveBeenCalledOnce()
})

test('UpdateStatusReceiver: has no status once it is ignored', () => {
  const { open, receiver } = createReceiver()
  receiver.ignore()
  open(MESSAGE)
  expect(receiver.status).toBeUndefined()
})
