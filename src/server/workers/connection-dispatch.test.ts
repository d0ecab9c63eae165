import { Socket } from 'node:net'
import { expect, test, vi } from 'vitest'
import { ConnectionDispatch, type ConnectionTaker } from './connection-dispatch.ts'
import type { HandedConnection } from './worker-messages.ts'

class FakeWorker implements ConnectionTaker {
  readonly taken: HandedConnection[] = []

  take(connection: HandedConnection): void {
    this.taken.push(connection)
  }

  async roundTrip(): Promise<void> {}

  get last(): number {
    return this.taken.at(-1)?.id ?? 0
  }
}

/** Accepts a connection; the returned mock is called at its end. */
function accept(dispatch: ConnectionDispatch, port: 'proxy' | 'upstream' = 'upstream') {
  const ended = vi.fn<() => void>()
  const socket = new Socket()
  dispatch.accept(port, socket, ended)
  return { ended, socket }
}

function dispatchTo(...workers: readonly FakeWorker[]): ConnectionDispatch {
  const dispatch = new ConnectionDispatch()
  for (const worker of workers) dispatch.add(worker)
  return dispatch
}

test("ConnectionDispatch: spreads each port's connections evenly across workers", () => {
  const [a, b] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(a, b)
  for (let i = 0; i < 10; i++) {
    accept(dispatch, i < 4 ? 'proxy' : 'upstream')
    for (const worker of [a, b]) dispatch.taken(worker, worker.last)
  }
  for (const { taken } of [a, b]) {
    expect(taken.filter(({ port }) => port === 'proxy')).toHaveLength(2)
    expect(taken.filter(({ port }) => port === 'upstream')).toHaveLength(3)
  }
})

test('ConnectionDispatch: a new worker gets all connections until it catches up with the others', () => {
  const [old, young] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(old)
  for (let i = 0; i < 3; i++) {
    accept(dispatch)
    dispatch.taken(old, old.last)
  }
  dispatch.add(young)
  for (let i = 0; i < 3; i++) {
    accept(dispatch)
    dispatch.taken(young, young.last)
  }
  expect([old.taken.length, young.taken.length]).toEqual([3, 3])
})

test('ConnectionDispatch: a draining worker keeps its connections and gets no new ones', () => {
  const [leaving, other] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(leaving, other)
  const { ended } = accept(dispatch)
  dispatch.taken(leaving, leaving.last)
  dispatch.leave(leaving)
  for (let i = 0; i < 3; i++) {
    accept(dispatch)
    dispatch.taken(other, other.last)
  }
  expect([leaving.taken.length, other.taken.length]).toEqual([1, 3])
  dispatch.ended(leaving, [leaving.last])
  expect(ended).toHaveBeenCalledTimes(1)
})

test('ConnectionDispatch: reassigns a connection whose worker dies during the handoff', () => {
  const [dying, other] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(dying)
  const arrived = accept(dispatch)
  dispatch.taken(dying, dying.last)
  const onItsWay = accept(dispatch)
  dispatch.add(other)
  dispatch.remove(dying)
  expect(arrived.ended).toHaveBeenCalledTimes(1)
  expect(onItsWay.ended).not.toHaveBeenCalled()
  expect(other.taken.map(({ id }) => id)).toEqual([2])
  expect([arrived.socket.destroyed, onItsWay.socket.destroyed]).toEqual([true, false])
})

test('ConnectionDispatch: queues connections while no worker is available', () => {
  const dispatch = new ConnectionDispatch()
  const { ended } = accept(dispatch)
  const worker = new FakeWorker()
  dispatch.add(worker)
  dispatch.taken(worker, worker.last)
  dispatch.ended(worker, [worker.last])
  expect(ended).toHaveBeenCalledTimes(1)
})

test('ConnectionDispatch: closes queued connections on shutdown', () => {
  const dispatch = new ConnectionDispatch()
  const { ended, socket } = accept(dispatch)
  dispatch.close()
  expect(ended).toHaveBeenCalledTimes(1)
  expect(socket.destroyed).toBe(true)
})

test('ConnectionDispatch: reassigns a connection that was lost during the handoff', async () => {
  const [full, other] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(full, other)
  const { socket } = accept(dispatch)
  await Promise.all([dispatch.recover(full), dispatch.recover(full)])
  expect([other.taken, socket.destroyed]).toEqual([full.taken, false])
  accept(dispatch)
  expect(full.taken).toHaveLength(2)
})

test('ConnectionDispatch: does not reassign a connection whose handoff is only slow', async () => {
  const [slow, other] = [new FakeWorker(), new FakeWorker()]
  const dispatch = dispatchTo(slow, other)
  accept(dispatch)
  const recovered = dispatch.recover(slow)
  dispatch.taken(slow, slow.last)
  await recovered
  expect([slow.taken.length, other.taken.length]).toEqual([1, 0])
})
