import { expect, test, vi } from 'vitest'
import { Acceptor } from './acceptor.ts'
import { Proposer } from './proposer.ts'

/** Scripted schedules that the simulator reaches only rarely. */

function createNode() {
  const host = {
    nodeId: 'a',
    voterId: 'a#1',
    apply: vi.fn(),
    nowMs: () => 0,
    getBootstrapIds: () => ['a'],
  }
  const acceptor = new Acceptor(host)
  return { host, acceptor, proposer: new Proposer(host, acceptor) }
}

const ballot = (count) => ({ term: 1, nodeId: 'b', count })
const request = (count, records) => ({
  decision: { stamp: ballot(count), members: ['b#1'], records },
  after: ballot(count - 1),
  voterId: 'b#1',
})

test('an acceptor makes earlier commits durable before it replaces its proposal', () => {
  const { host, acceptor } = createNode()
  expect([...acceptor.accept(request(1, ['first']))]).toEqual([
    { type: 'pull', from: { nodeId: 'b', voterId: 'b#1' } },
    { type: 'flush' },
    { type: 'persist' },
  ])
  expect(host.apply).not.toHaveBeenCalled()
  expect(acceptor.accept(request(2, ['second'])).next().value).toEqual({ type: 'flush' })
  expect(host.apply.mock.calls).toEqual([[['first']]])
  expect(acceptor.state.accepted.records).toEqual(['first'])
})

test('a standalone node that promises after its poll no longer commits without the protocol', () => {
  const { host, acceptor, proposer } = createNode()
  const poll = proposer.tally([{ ...acceptor.state, nodeId: 'a', phase: 'serving' }])
  expect(proposer.commit(poll, () => ['first']).next().value).toBe('committed')
  expect([...acceptor.prepare(ballot(0))]).toEqual([{ type: 'persist' }])
  expect(proposer.commit(poll, () => ['second']).next().value.request.type).toBe('prepare')
  expect(host.apply.mock.calls).toEqual([[['first']]])
})
