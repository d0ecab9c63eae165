import { expect, test, vi } from 'vitest'
import { WorkerChannel } from './worker-channel.ts'

test('WorkerChannel: a renamed method keeps its wire name in both directions', () => {
  const port = { send: vi.fn<() => void>(), onMessage: vi.fn<() => void>() }
  const abort = vi.fn<() => void>()
  const channel = new WorkerChannel(port, { abort }, { abort: 'cut' })
  channel.notify('abort', null)
  void channel.request('abort', null)
  channel.notify('close', null)
  expect(port.send.mock.calls.map(([{ call }]) => call)).toEqual(['cut', 'cut', 'close'])
  const [[receive]] = port.onMessage.mock.calls
  receive({ call: 'cut', body: null })
  expect(abort).toHaveBeenCalledOnce()
})
