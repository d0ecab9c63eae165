import { expect, test } from 'vitest'
import { findUnreachableEndpoints } from './service-reachability.ts'

const FAILURE = {
  agentId: 'a',
  endpointId: 'e',
  listenerId: '1',
  requestedAtMs: 2,
  isUnreachable: true,
}

test.each([
  ['a later success on another tunnel clears', { requestedAtMs: 3 }, undefined],
  ['an earlier success does not clear', { requestedAtMs: 1 }, new Set(['e'])],
  [
    "another listener's success does not clear",
    { requestedAtMs: 3, listenerId: '2' },
    new Set(['e']),
  ],
])('%s a failure', (_, success, expected) => {
  const reports = [{ ...FAILURE, ...success, isUnreachable: false }, FAILURE]
  expect(findUnreachableEndpoints(reports).get('a')).toEqual(expected)
})
