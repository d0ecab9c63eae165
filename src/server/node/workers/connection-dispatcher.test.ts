import { Socket } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { OVERLOAD_WAIT_MS } from '#std/overload-queue.ts'
import { ConnectionDispatcher, type ConnectionReceiver } from './connection-dispatcher.ts'
import type { ConnectionHandoff } from './worker-messages.ts'

class FakeWorker implements ConnectionReceiver {
  readonly taken: ConnectionHandoff[] = []

  take(connection: ConnectionHandoff): void {
    this.taken.push(connection)
  }

  async roundTrip(): Promise<void> {}

  get last(): number {
    return this.taken.at(-1)?.id ?? 0
  }
}

/** Accepts a connection; the returned mock is called at its end. */
function accept(dispatch: ConnectionDispatcher, port: 'proxy' | 'upstream' = 'upstream') {
  const ended = vi.fn<() => void>()
  const socket = new Socket()
  dispatch.accept(port, socket, ended)
  return { ended, socket }
}

function dispatchTo(...workers: readonly FakeWorker[]): ConnectionDispatcher {
  const dispatch = new ConnectionDispatcher()
  for (const worker of workers) dispatch.add(worker)
  return dispatch
}

test("ConnectionDispatcher: spreads each port's connections evenly across workers", () => {
  const [a, b] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(a, b)
  for (let i = 0; i < 10; i++) {
    accept(dispatch, i < 4 ? 'proxy' : 'upstream')
    for (const worker of [a, b]) dispatch.confirmHandoff(worker, worker.last)
  }
  for (const { taken } of [a, b]) {
    expect(taken.filter(({ port }) => port === 'proxy')).toHaveLength(2)
    expect(taken.filter(({ port }) => port === 'upstream')).toHaveLength(3)
  }
})

test('ConnectionDispatcher: a new worker gets all new connections until it has as many as the existing workers', () => {
  const [old, young] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(old)
  for (let i = 0; i < 3; i++) {
    accept(dispatch)
    dispatch.confirmHandoff(old, old.last)
  }
  dispatch.add(young)
  for (let i = 0; i < 3; i++) {
    accept(dispatch)
    dispatch.confirmHandoff(young, young.last)
  }
  expect([old.taken.length, young.taken.length]).toEqual([3, 3])
})

test('ConnectionDispatcher: a draining worker keeps its connections and gets no new ones', () => {
  const [leaving, other] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(leaving, other)
  const { ended } = accept(dispatch)
  dispatch.confirmHandoff(leaving, leaving.last)
  dispatch.startDraining(leaving)
  for (let i = 0; i < 3; i++) {
    accept(dispatch)
    dispatch.confirmHandoff(other, other.last)
  }
  expect([leaving.taken.length, other.taken.length]).toEqual([1, 3])
  dispatch.recordClosed(leaving, [leaving.last])
  expect(ended).toHaveBeenCalledTimes(1)
})

test('ConnectionDispatcher: reassigns a connection whose worker dies during the handoff', () => {
  const [dying, other] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(dying)
  const arrived = accept(dispatch)
  dispatch.confirmHandoff(dying, dying.last)
  const onItsWay = accept(dispatch)
  dispatch.add(other)
  dispatch.remove(dying)
  expect(arrived.ended).toHaveBeenCalledTimes(1)
  expect(onItsWay.ended).not.toHaveBeenCalled()
  expect(other.taken.map(({ id }) => id)).toEqual([2])
  expect([arrived.socket.destroyed, onItsWay.socket.destroyed]).toEqual([true, false])
})

test('ConnectionDispatcher: queues connections while no worker is available', () => {
  const dispatch = new ConnectionDispatcher()
  const { ended } = accept(dispatch)
  const worker = new FakeWorker()
  dispatch.add(worker)
  dispatch.confirmHandoff(worker, worker.last)
  dispatch.recordClosed(worker, [worker.last])
  expect(ended).toHaveBeenCalledTimes(1)
})

test('ConnectionDispatcher: closes queued connections on shutdown', () => {
  const dispatch = new ConnectionDispatcher()
  const { ended, socket } = accept(dispatch)
  dispatch.close()
  expect(ended).toHaveBeenCalledTimes(1)
  expect(socket.destroyed).toBe(true)
})

test('ConnectionDispatcher: reassigns a connection that was lost during the handoff', async () => {
  const [full, other] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(full, other)
  const { socket } = accept(dispatch)
  await Promise.all([dispatch.recoverLostHandoff(full), dispatch.recoverLostHandoff(full)])
  expect([other.taken, socket.destroyed]).toEqual([full.taken, false])
  accept(dispatch)
  expect(full.taken).toHaveLength(2)
})

test('ConnectionDispatcher: does not reassign a connection whose handoff is only slow', async () => {
  const [slow, other] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(slow, other)
  accept(dispatch)
  const recovered = dispatch.recoverLostHandoff(slow)
  dispatch.confirmHandoff(slow, slow.last)
  await recovered
  expect([slow.taken.length, other.taken.length]).toEqual([1, 0])
})

test.each([
  ['in order during a burst', 0, { id: 2, hasMore: true, isOverloaded: false }],
  [
    'newest first after a long wait',
    OVERLOAD_WAIT_MS,
    { id: 4, hasMore: false, isOverloaded: true },
  ],
])('ConnectionDispatcher: hands off %s', (_, waitMs, expected) => {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const worker = new FakeWorker()
  const dispatch = dispatchTo(worker)
  for (let i = 0; i < 4; i++) accept(dispatch)
  vi.advanceTimersByTime(waitMs)
  dispatch.confirmHandoff(worker, worker.last)
  expect(worker.taken.at(-1)).toMatchObject(expected)
})
