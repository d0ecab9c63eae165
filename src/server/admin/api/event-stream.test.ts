import { EventEmitter } from 'node:events'
import type { Writable } from 'node:stream'
import { expect, test, vi } from 'vitest'
import { EventStream } from './event-stream.ts'

/** A response whose client reads nothing until `writableLength` is set to 0. */
class FakeResponse extends EventEmitter {
  writableLength = 0
  text = ''
  isEnded = false

  write(text: string): void {
    this.text += text
    this.writableLength += text.length
  }

  end(text: string): void {
    this.text += text
    this.isEnded = true
  }

  destroy(): void {
    this.emit('close')
  }
}

function opened() {
  const response = new FakeResponse()
  const events = new EventStream<unknown>(response as unknown as Writable, undefined)
  return { response, events }
}

test('EventStream: writes each event with its id, type and JSON data', () => {
  const { response, events } = opened()
  events.send({ data: { a: 'x\ny' } })
  events.send({ id: '7', type: 'node.left', data: 1 })
  events.sendLastEventId('8')
  expect(response.text).toBe(
    ':\n\ndata: {"a":"x\\ny"}\n\nid: 7\nevent: node.left\ndata: 1\n\nid: 8\n\n',
  )
})

test('EventStream: sends heartbeats on an idle stream until the client disconnects', () => {
  vi.useFakeTimers()
  const { response, events } = opened()
  vi.advanceTimersByTime(30_000)
  expect(response.text).toBe(':\n\n'.repeat(3))
  const closed = vi.fn<() => void>()
  events.onClose(closed)
  response.destroy()
  vi.advanceTimersByTime(30_000)
  expect(response.text).toBe(':\n\n'.repeat(3))
  expect(closed).toHaveBeenCalledOnce()
  vi.useRealTimers()
})

test('EventStream: notifies and disconnects a client that reads too slowly', () => {
  vi.useFakeTimers()
  const { response, events } = opened()
  const closed = vi.fn<() => void>()
  events.onClose(closed)
  const data = 'x'.repeat(100_000)
  for (let i = 0; i < 20; i++) events.send({ data })
  expect(response.isEnded).toBe(true)
  expect(response.text.length).toBeLessThan(1_200_000)
  expect(response.text).toContain('event: slow\ndata: {"error":"the client reads too slowly')
  vi.advanceTimersByTime(5_000)
  expect(closed).toHaveBeenCalledOnce()
  vi.useRealTimers()
})
