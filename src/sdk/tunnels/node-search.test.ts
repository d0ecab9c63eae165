import { expect, test, vi } from 'vitest'
import { CHANCE_MISSES_MAX, NodeSearch, REACHABLE_MS } from './node-search.ts'

const createSeeker = () => ({ onNodesReachable: vi.fn() })

/** A search for a node other than n1, with one follower. */
function startSearch() {
  const search = new NodeSearch(() => 0)
  const [leader, follower] = [createSeeker(), createSeeker()]
  search.onMiss(leader, ['n1'], 0)
  search.onMiss(follower, ['n1'], 0)
  return { search, leader, follower }
}

test('NodeSearch: one tunnel searches for all that avoid the same nodes', () => {
  const { search, leader, follower } = startSearch()
  expect(search.onMiss(follower, ['n1'], 0)).toBe('follow')
  expect(search.onMiss(leader, ['n1'], 0)).toBe('search')
  expect(search.onMiss(createSeeker(), ['n1', 'n2'], 0)).toBe('search')
  expect(search.onMiss(createSeeker(), ['n2', 'n1'], 0)).toBe('follow')
})

test('NodeSearch: only a suitable node wakes the leader and its followers', () => {
  const { search, leader, follower } = startSearch()
  search.onAccepted('n1', 0)
  expect(follower.onNodesReachable).not.toHaveBeenCalled()
  search.onAccepted('n2', 0)
  search.onAccepted('n2', 0)
  expect(leader.onNodesReachable).toHaveBeenCalledOnce()
  expect(follower.onNodesReachable).toHaveBeenCalledOnce()
})

test.each([
  ['leaves', (search, leader) => search.leave(leader)],
  ['avoids other nodes', (search, leader) => search.onMiss(leader, ['n2'], 0)],
])('NodeSearch: a follower takes over when the leader %s', (_name, act) => {
  const { search, leader, follower } = startSearch()
  act(search, leader)
  expect(follower.onNodesReachable).toHaveBeenCalledOnce()
  expect(search.onMiss(follower, ['n1'], 0)).toBe('search')
})

test('NodeSearch: after a success, tunnels redial immediately, then back off, then share a search', () => {
  const search = new NodeSearch(() => 0)
  const miss = (nowMs) => search.onMiss(createSeeker(), ['n1'], nowMs)
  search.onAccepted('n2', 0)
  for (let i = 0; i < CHANCE_MISSES_MAX; i++) expect(miss(0)).toBe('redial')
  expect([miss(0), miss(REACHABLE_MS)]).toEqual(['search', 'search'])
  expect([miss(REACHABLE_MS + 1), miss(REACHABLE_MS + 1)]).toEqual(['search', 'follow'])
})

test("NodeSearch: one follower also searches while the leader's dial is stalled", () => {
  const { search, leader, follower } = startSearch()
  const other = createSeeker()
  const miss = (seeker) => search.onMiss(seeker, ['n1'], 0)
  miss(other)
  for (const seeker of [leader, leader, follower]) search.onDialStalled(seeker)
  expect(follower.onNodesReachable).toHaveBeenCalledOnce()
  expect(other.onNodesReachable).not.toHaveBeenCalled()
  expect([follower, follower, other].map(miss)).toEqual(['search', 'search', 'follow'])
  expect([leader, follower].map(miss)).toEqual(['search', 'follow'])
})
